/** The floor of `archive`: downloads the objects that a file lists into one file, and syncs it. */

import { open, readFile } from 'node:fs/promises'
import { GetObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { prefetch } from '#lib/archive/prefetch.js'

const [list = '', target = ''] = process.argv.slice(2)
const client = new S3Client({ region: 'us-east-1', forcePathStyle: true })
const file = await open(target, 'w')
const download = async (Key: string) => {
  const { Body } = await client.send(new GetObjectCommand({ Bucket: 'archive', Key }))
  return (await Body?.transformToByteArray()) ?? ''
}
for await (const bytes of prefetch((await readFile(list, 'utf8')).split('\n'), download))
  await file.appendFile(bytes)
await file.sync()
await file.close()
