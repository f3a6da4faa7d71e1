/** The status page's entry point: polls the pair and renders each status. */

import { Client, RefusedError, TokenError, UnreachableError } from './client.js'
import { monotonicMs, sleep } from './clock.js'
import { find } from './dom.js'
import { EventList } from './events.js'
import { RowGrid } from './grid.js'
import { Page } from './page.js'
import { SwitchoverDialog } from './switchover-dialog.js'
import { promptForToken, storedToken } from './token-dialog.js'

/** Shows a takeover as it happens, and costs a member at most 1 % of its time. */
const pollIntervalMs = 250
const retryAfterRefusalMs = 5_000

const client = new Client(location.origin, storedToken())
const page = new Page(client)
const events = new EventList(client)
const switchover = new SwitchoverDialog(client)
find(document, '#switch').addEventListener('click', () => void switchover.open())
const grid = find(document, 'row-grid', RowGrid)
grid.source = client
find(document, '#tables details').addEventListener('toggle', () =>
  grid.dispatchEvent(new Event('refresh')),
)

/** Returns the delay until the next poll, in milliseconds. */
async function poll(): Promise<number> {
  const startedAt = monotonicMs()
  try {
    const pair = await client.status()
    page.show(pair)
    void events.update(pair)
  } catch (error) {
    if (error instanceof TokenError) {
      client.token = await promptForToken(client.token !== undefined)
      return 0
    }
    if (error instanceof RefusedError) {
      page.showStale(`the member refused the request: ${error.message}`)
      return retryAfterRefusalMs
    }
    // Any other error is a bug in this page, and must not be shown as a failure of the pair.
    if (!(error instanceof UnreachableError)) throw error
    page.showStale(error.message)
  }
  return Math.max(0, pollIntervalMs - (monotonicMs() - startedAt))
}

async function pollForever(): Promise<never> {
  for (;;) await sleep(await poll())
}

void pollForever()
