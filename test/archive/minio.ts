/** Runs MinIO on loopback, with a bucket that has versioning and the lifecycle rule of docs/ARCHIVE.md. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  GetBucketLifecycleConfigurationCommand,
  ListObjectVersionsCommand,
  PutBucketLifecycleConfigurationCommand,
  PutBucketVersioningCommand,
  S3Client,
} from '@aws-sdk/client-s3'
import { freePorts } from '../../examples/demo/ports.js'
import { temporaryFolder } from '../support/folder.js'
import { type Scope, startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { awsVariables } from './support.js'

/** Where `.ci/install-tools full` puts it. */
const minio = '/opt/hotpair-minio/bin/minio'
const Bucket = 'bucket'
const page = readFileSync(new URL('../../../docs/ARCHIVE.md', import.meta.url), 'utf8')

export async function startMinio(t: Scope) {
  const [folder, address] = [temporaryFolder(t), `127.0.0.1:${await freePorts(1, [])}`]
  const env = awsVariables(`http://${address}`)
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = env
  startProcess(t, [minio, 'server', '--address', address, join(folder, 'data')], {
    env: {
      ...{ HOME: folder, MINIO_ROOT_USER: accessKeyId, MINIO_ROOT_PASSWORD: secretAccessKey },
      // With these, it contacts no other host and opens no further port.
      ...{ MINIO_UPDATE: 'off', MINIO_CALLHOME_ENABLE: 'off', MINIO_BROWSER: 'off' },
    },
  })
  const client = new S3Client({
    ...{ endpoint: env.AWS_ENDPOINT_URL_S3, region: env.AWS_REGION, forcePathStyle: true },
    ...{ maxAttempts: 1, defaultsMode: 'legacy', credentials: { accessKeyId, secretAccessKey } },
  })
  t.teardown(() => client.destroy())
  const create = () => client.send(new CreateBucketCommand({ Bucket }))
  await eventually(create, 'MinIO has a bucket', { retryErrors: true, intervalMs: 100 })
  const VersioningConfiguration = { Status: 'Enabled' }
  await client.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration }))
  const LifecycleConfiguration = JSON.parse(/```json\n(\{\s*"Rules".*?)```/s.exec(page)[1])
  await client.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration }))
  return {
    url: `s3://${Bucket}/booking`,
    env,
    rules: async () =>
      (await client.send(new GetBucketLifecycleConfigurationCommand({ Bucket }))).Rules,
    async countVersions(key: string): Promise<number> {
      const listing = new ListObjectVersionsCommand({ Bucket, Prefix: `booking/${key}` })
      return (await client.send(listing)).Versions?.length ?? 0
    },
  }
}
