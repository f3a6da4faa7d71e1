/** An archive in an S3 bucket. The SDK finds the credentials, the region and the endpoint. */

import { createHash } from 'node:crypto'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  paginateListObjectsV2,
  S3Client,
} from '@aws-sdk/client-s3'
import type { ListedObject, ObjectStore } from '../../ports/archive.js'
import { timeoutSignal } from '../../runtime/clock.js'

/** The SDK has no timeouts by default. The second limits the silence of a connection. */
const requestHandler = { connectionTimeout: 5_000, socketTimeout: 30_000 }
const maxRequestMs = 300_000
/** The SDK repeats a request, but not the download of its body. */
const downloadAttempts = 3

export async function s3Store(url: string): Promise<ObjectStore> {
  const { hostname: Bucket, pathname } = new URL(url)
  const prefix = decodeURIComponent(`${pathname}/`).slice(1)
  const client = await createClient()
  const limit = () => ({ abortSignal: timeoutSignal(maxRequestMs) })
  let hasConditions = true

  async function put(key: string, Body: Uint8Array): Promise<void> {
    const ContentMD5 = createHash('md5').update(Body).digest('base64')
    const condition = hasConditions && { IfNoneMatch: '*' }
    const command = new PutObjectCommand({
      Bucket,
      Key: prefix + key,
      Body,
      ContentMD5,
      ...condition,
    })
    // The signature covers the MD5. A second hash of the body would cost twice as much again.
    command.middlewareStack.add(
      (next) => (args) => {
        Object(args.request).headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD'
        return next(args)
      },
      { step: 'build' },
    )
    try {
      await client.send(command, limit())
    } catch (error) {
      // An earlier attempt has succeeded. After a 409, the caller tries again.
      if (statusOf(error) === 412) return
      if (statusOf(error) !== 501 || !condition) throw withoutSecrets(error)
      // The keys are unique even without conditional writes, except for that of the owner.
      hasConditions = false
      await put(key, Body)
    }
  }

  async function get(key: string, attempt = 1): Promise<Uint8Array | undefined> {
    const command = new GetObjectCommand({ Bucket, Key: prefix + key })
    const object = await client.send(command, limit()).catch((error: Error) => {
      if (error.name !== 'NoSuchKey') throw withoutSecrets(error)
    })
    return object?.Body?.transformToByteArray().catch((error: unknown) => {
      if (attempt === downloadAttempts) throw withoutSecrets(error)
      return get(key, attempt + 1)
    })
  }

  async function list(folder: string): Promise<ListedObject[]> {
    const input = { Bucket, Prefix: prefix + folder, Delimiter: '/' }
    const { length } = input.Prefix
    const objects: ListedObject[] = []
    for await (const page of paginateListObjectsV2({ client }, input, limit())) {
      for (const { Prefix = '' } of page.CommonPrefixes ?? [])
        objects.push({ name: Prefix.slice(length, -1), bytes: 0, modifiedAt: 0 })
      for (const { Key = '', Size = 0, LastModified } of page.Contents ?? [])
        objects.push({
          name: Key.slice(length),
          bytes: Size,
          modifiedAt: LastModified?.getTime() ?? 0,
        })
    }
    // A console creates a folder as an object with the key of the prefix.
    return objects.filter(({ name }) => name !== '')
  }

  const reject = (error: unknown) => Promise.reject(withoutSecrets(error))
  return {
    ...{ url, put, get },
    list: (folder) => list(folder).catch(reject),
    async remove(key) {
      await client
        .send(new DeleteObjectCommand({ Bucket, Key: prefix + key }), limit())
        .catch(reject)
    },
  }
}

async function createClient(): Promise<S3Client> {
  const { env } = process
  const options = {
    requestHandler,
    followRegionRedirects: true,
    // Other stores rarely have a host name for each bucket, and many refuse the SDK's own checksums.
    forcePathStyle: Boolean(env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL']),
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  } as const
  const client = new S3Client(options)
  return client.config.region().then(
    () => client,
    () => new S3Client({ ...options, region: env['AWS_DEFAULT_REGION'] || 'us-east-1' }),
  )
}

function statusOf(error: unknown): number | undefined {
  return Object(error).$metadata?.httpStatusCode
}

/** The message of a store or a credential helper may quote a key or a token, so only codes are kept. */
function withoutSecrets(error: unknown): Error {
  const { name, code = name } = Object(error)
  const status = statusOf(error)
  if (name === 'CredentialsProviderError') {
    return new Error(
      'no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a profile or role',
    )
  }
  const text = /^[A-Za-z_]{1,50}$/.test(code) ? code : 'an unknown error'
  return new Error(status === undefined ? text : `${text} (HTTP ${status})`)
}
