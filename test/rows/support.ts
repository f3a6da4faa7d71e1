import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { OperatorClient, serveOperator } from 'hotpair/operator'
import { RowFormatter } from '#lib/cli/rows/formats.js'
import { Importer } from '#lib/cli/rows/importer.js'
import { findMembers } from '#lib/cli/rows/members.js'
import { openPair } from '#lib/cli/rows/sources.js'
import { TextFile } from '#lib/cli/rows/text-file.js'
import { openServers } from '../service/support.js'
import { temporaryFolder } from '../support/folder.js'
import { scripted } from '../tables/support.js'

export async function operatorUrlOf(t, { member }, options = { rows: 'write' }): Promise<string> {
  const operator = await serveOperator(member, { listen: '127.0.0.1:0', ...options })
  t.teardown(() => operator.close())
  return operator.url
}

/** A pair, and the code of both commands within this process. */
export async function openRows(t, parts) {
  const { define, on } = scripted()
  const pair = await openServers(t, define(parts))
  const urls = await Promise.all(pair.servers.map((each) => operatorUrlOf(t, each)))
  const clients = urls.map((url) => new OperatorClient(new URL(url)))
  const path = join(temporaryFolder(t), 'file')
  /** The warnings and the error of the last import. */
  const messages = []
  const calls = on(pair.primary)
  return {
    ...{ ...pair, ...calls, define, urls, clients, messages },
    /** Returns the rows of a table, and deletes them. */
    drain: (name = 'rows') =>
      calls.write((tables) => [...tables[name]].filter(([key]) => tables[name].delete(key))),
    async export(format, query = {}) {
      const [formatter, pieces] = [new RowFormatter(format, false), []]
      const source = await openPair(clients)
      await source.export(
        { table: 'rows', columns: true, ...query },
        (lines) => void pieces.push(formatter.push(lines)),
      )
      formatter.finish()
      return pieces.join('')
    },
    /** Resolves with the forecast, or with the code, the line and the rows written. */
    async import(format, contents, options = {}) {
      writeFileSync(path, contents)
      messages.length = 0
      const [file, [primary]] = [await TextFile.open(path), await findMembers(clients)]
      const importer = new Importer(file, primary, {
        table: 'rows',
        keys: [],
        format,
        clients,
        warn: (text) => messages.push(text),
        ...options,
      })
      try {
        const forecast = await importer.check()
        return { ...forecast, ...(await importer.write()) }
      } catch ({ code, line = '-', message }) {
        messages.push(message)
        return `${code.replace('ERR_HOTPAIR_', '')} ${line} ${importer.written}`
      } finally {
        await file.close()
      }
    },
  }
}
