/** Keeps an SDK client that reaches a bucket: with current credentials, and in the store's addressing style. */

import { isIP } from 'node:net'
import { ListObjectsV2Command, S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { timeoutSignal } from '../../runtime/clock.js'
import { attempt } from '../../util/attempt.js'
import { failureOf, isBusy, noCredentials, StoreFailure } from './failure.js'

/** The SDK has no timeouts by default. The second limits the silence of a connection. */
const timeouts = { connectionTimeout: 5_000, socketTimeout: 30_000 }
const maxRequestMs = 300_000
const credentialCodes = /Token|AccessKey|Signature|Credential/
/** How stores refuse `host/bucket`, such as `SecondLevelDomainForbidden`. */
const styleCodes = /Domain|Path|VirtualHost|^ENOTFOUND$/

export const requestLimit = (): { abortSignal: AbortSignal } => ({
  abortSignal: timeoutSignal(maxRequestMs),
})

type Request<Result> = (client: S3Client) => Promise<Result>

interface Place {
  readonly Bucket: string
  readonly Prefix: string
}

/** Its methods reject with a `StoreFailure`. */
export class S3Connection {
  readonly #place: Place
  /** Undefined before the first request, and after a search for the style has failed. */
  #addressed: Promise<RenewingClient> | undefined

  constructor(place: Place) {
    this.#place = place
  }

  /** `request` may be called twice. */
  async send<Result>(request: Request<Result>): Promise<Result> {
    this.#addressed ??= this.#chooseStyle().catch((error: unknown) => {
      this.#addressed = undefined
      throw failureOf(error)
    })
    return (await this.#addressed).send(request)
  }

  /**
   * Only a listing tells whether a style works. A store without a host name for each bucket would take
   * the first folder of any other request for the bucket.
   */
  async #chooseStyle(): Promise<RenewingClient> {
    const { options, host } = await readSettings()
    const first = new RenewingClient(options)
    // Amazon takes `bucket.host`, and for an address the SDK always uses `host/bucket`.
    if (host === undefined || host.startsWith('[') || isIP(host)) return first
    const failure = await this.#probe(first)
    if (failure === undefined) return first
    const isPath = options.forcePathStyle === true
    if (failure.code === noCredentials || (isPath && !mayNeedBucketHost(host, failure)))
      throw failure
    const second = new RenewingClient({ ...options, forcePathStyle: !isPath })
    const other = await this.#probe(second)
    if (other === undefined) return second
    const [ofPath, ofHost] = isPath ? [failure, other] : [other, failure]
    throw styleCodes.test(ofPath.code) || isBusy(ofHost) ? ofHost : ofPath
  }

  async #probe(client: RenewingClient): Promise<StoreFailure | undefined> {
    const input = { ...this.#place, Delimiter: '/', MaxKeys: 1 }
    try {
      const { Name, KeyCount, IsTruncated } = await client.send((each) =>
        each.send(new ListObjectsV2Command(input), requestLimit()),
      )
      // A store that ignores the host name answers with the list of its buckets.
      const isListing = (Name ?? KeyCount ?? IsTruncated) !== undefined
      return isListing ? undefined : new StoreFailure('NoBucketListing', 200)
    } catch (error) {
      return failureOf(error)
    }
  }
}

/** Before a name without a dot, the bucket's would make a domain that may be someone else's. */
function mayNeedBucketHost(host: string, failure: StoreFailure): boolean {
  const { code, status } = failure
  if (!host.includes('.') && host !== 'localhost') return false
  if (styleCodes.test(code)) return true
  const hasOtherCause = isBusy(failure) || credentialCodes.test(code) || code === 'NoSuchBucket'
  return status !== undefined && !hasOtherCause
}

/** The SDK keeps credentials that state no expiry for ever, so a refusal replaces the client. */
class RenewingClient {
  readonly #options: S3ClientConfig
  #client: S3Client

  constructor(options: S3ClientConfig) {
    this.#client = new S3Client(options)
    // All clients share the connections.
    this.#options = { ...options, requestHandler: this.#client.config.requestHandler }
  }

  /** Repeats a refused request once, if the source now has other credentials. */
  async send<Result>(request: Request<Result>): Promise<Result> {
    const client = this.#client
    try {
      return await request(client)
    } catch (error) {
      const failure = failureOf(error)
      const { code, status } = failure
      if (status !== 401 && status !== 403 && !credentialCodes.test(code)) throw failure
      if (client === this.#client) this.#client = new S3Client(this.#options)
      const renewed = this.#client
      if (code === noCredentials) throw failure
      const [before, after] = [await credentialsOf(client), await credentialsOf(renewed)]
      if (after === undefined || after === before) throw failure
      return request(renewed).catch((again: unknown) => Promise.reject(failureOf(again)))
    }
  }
}

function credentialsOf({ config }: S3Client): Promise<string | undefined> {
  return config.credentials().then(
    (found) => JSON.stringify([found.accessKeyId, found.secretAccessKey, found.sessionToken]),
    () => undefined,
  )
}

/** `host` is that of a configured endpoint. */
async function readSettings(): Promise<{ options: S3ClientConfig; host: string | undefined }> {
  const { env } = process
  const variable = env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL']
  const options = {
    requestHandler: timeouts,
    followRegionRedirects: true,
    // Otherwise the SDK reads the files of a profile once for the whole process.
    ignoreCache: true,
    // Other stores rarely have a host name for each bucket, and many refuse the SDK's own checksums.
    forcePathStyle: Boolean(variable),
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  } as const
  const { config } = new S3Client(options)
  const region = await config.region().then(
    () => undefined,
    () => ({ region: env['AWS_DEFAULT_REGION'] || 'us-east-1' }),
  )
  const endpoint = variable || (await config.serviceConfiguredEndpoint?.())
  const host = endpoint ? attempt(() => new URL(endpoint).hostname) : undefined
  return { options: { ...options, ...region }, host }
}
