/**
 * A transfer between two rows, in JavaScript, Lua and PL/pgSQL. Unlike `pay`, it has no row that every
 * call changes, whose lock would make PostgreSQL commit one call at a time.
 */

import { defaultEntries } from '../support/orders.js'
import { type Balances, creditLimit } from './payment.js'

export type Transfer = Readonly<Record<'from' | 'to' | 'amount', number>>

const anyBelow = (count: number) => Math.floor(Math.random() * count)

export function nextTransfer(): Transfer {
  const from = anyBelow(defaultEntries)
  return { from, to: (from + 1 + anyBelow(defaultEntries - 1)) % defaultEntries, amount: 250 }
}

/** Returns the payer's balance. */
export function transfer(balances: Balances<number>, { from, to, amount }: Transfer): number {
  const left = (balances.get(from) ?? 0) - amount
  if (left < -creditLimit) throw new Error('over the credit limit')
  balances.set(from, left)
  balances.set(to, (balances.get(to) ?? 0) + amount)
  return left
}

export const transferScript: string = `
local left = redis.call('DECRBY', KEYS[1], ARGV[1])
if left < -${creditLimit} then
  redis.call('INCRBY', KEYS[1], ARGV[1])
  return redis.error_reply('over the credit limit')
end
redis.call('INCRBY', KEYS[2], ARGV[1])
return left`

/** It locks the lower row first, so that two transfers cannot deadlock. */
export const transferSchema: string = `
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL) WITH (fillfactor = 70);
INSERT INTO accounts SELECT id, 0 FROM generate_series(0, ${defaultEntries - 1}) id;
ANALYZE accounts;
CREATE FUNCTION transfer(payer int, payee int, amount int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE rest bigint;
BEGIN
  IF payee < payer THEN UPDATE accounts SET balance = balance + amount WHERE id = payee; END IF;
  UPDATE accounts SET balance = balance - amount WHERE id = payer RETURNING balance INTO rest;
  IF rest < -${creditLimit} THEN RAISE 'over the credit limit'; END IF;
  IF payee > payer THEN UPDATE accounts SET balance = balance + amount WHERE id = payee; END IF;
  RETURN rest;
END $$`
