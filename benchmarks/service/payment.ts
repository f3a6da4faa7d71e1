/** A command with logic, in JavaScript and in Lua: it checks a limit and changes three balances. */

import { defaultEntries } from '../support/orders.js'

export interface Payment {
  readonly from: string
  readonly to: string
  readonly amount: number
}

/** A `Map` or a table. */
export interface Balances<Key = string> {
  get(account: Key): number | undefined
  set(account: Key, balance: number): unknown
}

export const feeAccount = 'fees'
export const creditLimit = 1_000_000_000

const anyAccount = () => `account:${Math.floor(Math.random() * defaultEntries)}`
export const nextPayment = (): Payment => ({ from: anyAccount(), to: anyAccount(), amount: 250 })

/** Returns the payer's balance. */
export function pay(balances: Balances, { from, to, amount }: Payment): number {
  const fee = Math.ceil(amount / 100)
  const left = (balances.get(from) ?? 0) - amount - fee
  if (left < -creditLimit) throw new Error('over the credit limit')
  balances.set(from, left)
  balances.set(to, (balances.get(to) ?? 0) + amount)
  balances.set(feeAccount, (balances.get(feeAccount) ?? 0) + fee)
  return left
}

/** It debits before it checks, which saves Redis a `GET`. */
export const payScript: string = `
local amount = tonumber(ARGV[1])
local fee = math.ceil(amount / 100)
local left = redis.call('DECRBY', KEYS[1], amount + fee)
if left < -${creditLimit} then
  redis.call('INCRBY', KEYS[1], amount + fee)
  return redis.error_reply('over the credit limit')
end
redis.call('INCRBY', KEYS[2], ARGV[1])
redis.call('INCRBY', KEYS[3], fee)
return left`
