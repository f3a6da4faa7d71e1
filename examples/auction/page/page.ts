/** Shows the bids and places new ones. It needs no code for failover. */
import { CallError, connect, type LiveClient } from 'hotpair/web'
import type { auction, Bid } from '../auction.js'

const shownBids = 8
const form = element('form', HTMLFormElement)
const bidder = element('#bidder', HTMLInputElement)
const amount = element('#amount', HTMLInputElement)
const notice = element('#notice', HTMLElement)
const rows = element('tbody', HTMLTableSectionElement)

function element<Type>(selector: string, type: new () => Type): Type {
  const found = document.querySelector(selector)
  if (found instanceof type) return found
  throw new Error(`the page has no ${selector}`)
}

function price(euros: number): string {
  return `€${euros.toLocaleString('en')}`
}

function showLeader(bid: Bid | undefined): void {
  element('#price', HTMLElement).textContent = price(bid?.euros ?? 0)
  element('#leader', HTMLElement).textContent = bid ? `by ${bid.bidder}` : 'No bids yet'
}

function showBid(bid: Bid): void {
  const row = rows.insertRow(0)
  // Unlike innerHTML, textContent keeps a bidder's name from becoming markup.
  for (const text of [bid.number, bid.bidder, bid.at.toLocaleTimeString(), price(bid.euros)]) {
    row.insertCell().textContent = String(text)
  }
}

async function followBids(client: LiveClient<typeof auction>): Promise<void> {
  for await (const bids of client.live('latest', shownBids)) {
    rows.replaceChildren()
    bids.forEach(showBid)
    showLeader(bids.at(-1))
  }
}

async function followPrimary(client: LiveClient<typeof auction>): Promise<void> {
  for await (const name of client.live('primary')) {
    element('#primary', HTMLElement).textContent = name && `Member ${name} serves as the primary.`
  }
}

async function run(): Promise<void> {
  const endpoints = [1, 2].map((offset) => `http://127.0.0.1:${Number(location.port) + offset}`)
  const onStale = (isStale: boolean) => {
    element('#stale', HTMLElement).hidden = !isStale
  }
  const client = await connect<typeof auction>({ endpoints, onStale })

  function explain(error: unknown): string {
    if (client.isError(error, 'TOO_LOW')) return `Bid at least ${price(error.data.minimum)}.`
    const mayHaveRun = error instanceof CallError && error.outcome === 'unknown'
    return mayHaveRun ? 'No answer. Your bid may have been placed.' : 'Your bid was not placed.'
  }

  form.onsubmit = async (event) => {
    event.preventDefault()
    notice.textContent = 'Bidding…'
    notice.textContent = await client
      .call('bid', { bidder: bidder.value, euros: amount.valueAsNumber })
      .then((number) => `Bid ${number} is yours.`, explain)
  }
  element('button', HTMLButtonElement).disabled = false
  notice.textContent = ''

  await Promise.all([followBids(client), followPrimary(client)])
}

run().catch((error: Error) => {
  notice.textContent = `Reload to try again: ${error.message}`
})
