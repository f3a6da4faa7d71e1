/** This member's credentials for the data link, and the identity that it expects of the peer. */

import {
  type CertificateConfig,
  type CertificatePaths,
  readCredentialFiles,
} from '../config/certificate.js'
import { buildCredentials, type Credentials } from '../config/credentials.js'
import { maxFileBytes, readOptionFileAsync } from '../config/files.js'
import type { MemberId } from '../util/branded.js'
import { CertificateWatcher, type WatcherOptions } from './certificate-watcher.js'
import type { ExpectedPeer } from './verify-certificate.js'

export interface CertificatesOptions extends WatcherOptions {
  /** The peer, whose certificate is expected. */
  readonly peer: MemberId
}

type Contents = Readonly<Record<keyof CertificatePaths, Buffer>>

export class Certificates extends CertificateWatcher<Credentials> {
  readonly expected: ExpectedPeer
  /** Whether a peer without a certificate is refused. */
  readonly isRequired: boolean

  constructor(config: CertificateConfig, options: CertificatesOptions) {
    const { paths, names, initialCredentials: initial } = config
    const watched = Object.values(paths).filter((path) => path !== undefined)
    const load = async () => {
      const contents = await readContents(paths)
      return buildCredentials(
        readCredentialFiles(paths, (name) => contents[name]),
        names.self,
      )
    }
    super({ path: paths.cert, watched, users: 'the data link', initial, load }, options)
    this.expected = { member: options.peer, names: names.peer }
    this.isRequired = config.isRequired
  }
}

async function readContents({ cert, key, ca, crl }: CertificatePaths): Promise<Contents> {
  const read = (name: keyof CertificatePaths, path: string): Promise<Buffer> =>
    readOptionFileAsync(`certificate.${name}`, path, maxFileBytes.pem)
  return {
    cert: await read('cert', cert),
    key: await read('key', key),
    ca: await read('ca', ca),
    crl: crl === undefined ? Buffer.alloc(0) : await read('crl', crl),
  }
}
