/**
 * Stands in for `docker build`. It knows only the instructions of our Dockerfile. The base image is
 * this machine's /usr with a Node.js of the same major version.
 */

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { imageNode, path, quote, sh } from './host.js'

export interface Image {
  readonly root: string
  workdir: string
  user: string
  entrypoint: readonly string[]
  readonly env: Record<string, string>
}

const images = new Map<string, Image>()

export const findImage = (tag: string): Image | undefined => images.get(tag)

/** Builds the project's Dockerfile. */
export async function buildImage(tag: string): Promise<void> {
  const root = fs.mkdtempSync(path('image-'))
  const env = { PATH: `${imageNode}/bin:/usr/bin:/usr/sbin` }
  const image: Image = { root, workdir: '/', user: '0:0', entrypoint: [], env }
  const dockerfile = fs.readFileSync(path('project/Dockerfile'), 'utf8')
  for (const [, instruction, rest] of dockerfile.matchAll(/^([^#\s]+) (.*)$/gm)) {
    await apply(image, instruction, rest)
  }
  images.set(tag, image)
}

async function apply(image: Image, instruction: string, rest: string): Promise<unknown> {
  const { root, workdir, env } = image
  switch (instruction) {
    case 'FROM': {
      const [major] = /\d+/.exec(await sh(`${imageNode}/bin/node --version`))
      assert.equal(rest, `node:${major}-slim`)
      return sh(`chmod 755 ${root}; cp -a /bin /lib /lib64 ${root}`)
    }
    case 'WORKDIR':
      image.workdir = rest
      return fs.mkdirSync(join(root, rest))
    case 'COPY':
      return sh(`cp -r ${rest.replace(/\S+$/, (target) => join(root, workdir, target))}`)
    case 'RUN':
      return sh(`cd ${quote(root + workdir)}; ${rest.replaceAll(' /', ` ${root}/`)}`)
    case 'ENV': {
      const [name, value] = rest.split('=')
      return Object.assign(env, { [name]: value.replace(/\$(\w+)/g, (_, other) => env[other]) })
    }
    case 'USER':
      return Object.assign(image, { user: rest })
    case 'ENTRYPOINT':
      return Object.assign(image, { entrypoint: JSON.parse(rest) })
    default:
      throw new Error(`unsupported instruction ${instruction}`)
  }
}
