/** Each statement compiles against release 0.2.0. Add to them, but change none. */

import type { Caller, Client } from 'hotpair/client'
import { defineService, type ServiceLimits } from 'hotpair/service'
import { bare, init, type Shop, shop } from './shop.js'

declare const client: Client<Shop>
const { call, query, subscribe } = client

export const wrapper: Caller<Shop> = { call, query, subscribe }
export const logging: Caller<Shop> = { ...wrapper, call }
export class Double implements Caller<Shop> { call = call; query = query; subscribe = subscribe }
interface Named extends Caller<Shop> { name: string }
export const named: Named = { call, query, subscribe, name: '' }
export const limits: ServiceLimits = { sessions: 1, replyBytes: 1, resultBytes: 1, keys: 1, keyBytes: 1, keyRetentionMs: 1, events: 1, eventBytes: 1 }
export const frozen: Readonly<ServiceLimits> = limits
defineService({ ...shop, limits })
shop.commands.add(init(), 1, bare)
shop.onTimer?.(init(), { name: '', value: 1 }, bare)
