/** An archive in an S3 bucket. The SDK finds the credentials, the region and the endpoint. */

import { createHash } from 'node:crypto'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  paginateListObjectsV2,
  type S3Client,
} from '@aws-sdk/client-s3'
import type { ListedObject, ObjectStore } from '../../ports/archive.js'
import { failureOf, type StoreFailure } from './failure.js'
import { requestLimit, S3Connection } from './s3-connection.js'

/** The SDK repeats a request, but not the download of its body. */
const downloadAttempts = 3

/** Its methods reject with a `StoreFailure`. */
export function s3Store(url: string): ObjectStore {
  const { hostname: Bucket, pathname } = new URL(url)
  const prefix = decodeURIComponent(`${pathname}/`).slice(1)
  const connection = new S3Connection({ Bucket, Prefix: prefix })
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
      await connection.send((client) => client.send(command, requestLimit()))
    } catch (error) {
      const { status } = failureOf(error)
      // An earlier attempt has succeeded. After a 409, the caller tries again.
      if (status === 412) return
      if (status !== 501 || !condition) throw error
      // The keys are unique even without conditional writes, except for that of the owner.
      hasConditions = false
      await put(key, Body)
    }
  }

  async function get(key: string, attempt = 1): Promise<Uint8Array | undefined> {
    const command = new GetObjectCommand({ Bucket, Key: prefix + key })
    const object = await connection
      .send((client) => client.send(command, requestLimit()))
      .catch((failure: StoreFailure) => {
        if (failure.code !== 'NoSuchKey') throw failure
      })
    return object?.Body?.transformToByteArray().catch((error: unknown) => {
      if (attempt === downloadAttempts) throw failureOf(error)
      return get(key, attempt + 1)
    })
  }

  const list = (folder: string) =>
    connection.send((client) => listFolder(client, { Bucket, Prefix: prefix + folder }))

  async function remove(key: string): Promise<void> {
    const command = new DeleteObjectCommand({ Bucket, Key: prefix + key })
    try {
      await connection.send((client) => client.send(command, requestLimit()))
    } catch (error) {
      // Amazon answers 204 for a missing object, but some stores answer 404.
      const { code, status } = failureOf(error)
      if (status !== 404 || code === 'NoSuchBucket') throw error
      // Without a known code, only a listing shows that the bucket exists.
      if (code !== 'NoSuchKey') await list(`${key}/`)
    }
  }

  return { url, put, get, list, remove }
}

async function listFolder(
  client: S3Client,
  folder: { readonly Bucket: string; readonly Prefix: string },
): Promise<ListedObject[]> {
  const input = { ...folder, Delimiter: '/' }
  const { length } = input.Prefix
  const objects: ListedObject[] = []
  for await (const page of paginateListObjectsV2({ client }, input, requestLimit())) {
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
