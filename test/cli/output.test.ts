/** The URL that commands print or connect to for a listen address. */

import t from 'tap'
import { connectableUrl } from '#lib/cli/output.js'

t.test('a wildcard host becomes loopback, and other hosts are kept', async (t) => {
  t.equal(connectableUrl('http://0.0.0.0:7480'), 'http://127.0.0.1:7480')
  for (const url of ['http://10.0.0.0:7480', 'http://[fd00::]:7480', 'http://control-a:7480']) {
    t.equal(connectableUrl(url), url)
  }
})
