/** Runs SeaweedFS on loopback as an S3 server with the bucket `archive`. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { onePort } from './ports.js'

/** Where `.ci/install-tools` puts it. */
const weed = '/opt/hotpair-seaweedfs/bin/weed'
const [accessKey, secretKey] = ['fake-key-for-tests-only', 'fake-secret-for-tests-only']

const servers = ['s3', 'filer', 'master', 'volume']

export const hasSeaweed: boolean = existsSync(weed)

/** With `env`, the SDK reaches no other host and reads no profile. */
export async function startSeaweed(folder: string) {
  const port = await onePort(9)
  const config = join(folder, 's3.json')
  const identity = { name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }
  mkdirSync(folder, { recursive: true })
  writeFileSync(config, JSON.stringify({ identities: [identity] }))
  const args = [
    ...[
      `-logdir=${folder}`,
      'server',
      `-dir=${folder}`,
      '-ip=127.0.0.1',
      '-master.telemetry=false',
    ],
    ...['-master.peers=none', '-master.volumeSizeLimitMB=16384', '-volume.max=64'],
    ...['-s3', `-s3.config=${config}`, '-s3.port.iceberg=0', `-metricsPort=${port + 8}`],
    ...['s3', 'filer'].map((name) => `-${name}.localSocket=${join(folder, name)}.sock`),
    ...servers.flatMap((name, at) => [
      `-${name}.port=${port + 2 * at}`,
      `-${name}.port.grpc=${port + 2 * at + 1}`,
    ]),
  ]
  // While it adds further volumes, a new server holds writes for 15 s.
  const oneVolume = { WEED_MASTER_VOLUME_GROWTH_COPY_1: '1' }
  const child = spawn(weed, args, { cwd: folder, env: oneVolume, stdio: 'ignore' })
  const kill = () => void child.kill('SIGKILL')
  const ended = once(child, 'exit')
  process.once('exit', kill)
  const env = {
    AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: accessKey,
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_SESSION_TOKEN: '',
    AWS_PROFILE: '',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  }
  const end = async () => {
    process.off('exit', kill)
    kill()
    await ended
    for (const [at, name] of servers.entries())
      rmSync(`/tmp/seaweedfs-${name}-grpc-${port + 2 * at + 1}.sock`, { force: true })
  }
  const client = new S3Client({
    ...{ endpoint: env.AWS_ENDPOINT_URL_S3, region: 'us-east-1', forcePathStyle: true },
    ...{ maxAttempts: 1, defaultsMode: 'legacy' },
    credentials: { accessKeyId: accessKey, secretAccessKey: secretKey },
  })
  for (let attempt = 0; attempt < 600 && child.exitCode === null; attempt += 1) {
    await client.send(new CreateBucketCommand({ Bucket: 'archive' })).catch(() => {})
    const probe = new PutObjectCommand({ Bucket: 'archive', Key: 'probe', Body: 'ready' })
    if (await client.send(probe).catch(() => sleep(100)))
      return { port, env, end, pid: child.pid, requests: () => countRequests(port + 8) }
  }
  await end()
  throw new Error('SeaweedFS did not start')
}

async function countRequests(metricsPort: number): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()
  const counters = [...text.matchAll(/^SeaweedFS_s3_request_total\{.*\} (\S+)$/gm)]
  if (counters.length === 0) throw new Error('SeaweedFS counts no requests')
  return counters.reduce((sum, [, count]) => sum + Number(count), 0)
}
