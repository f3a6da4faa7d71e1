/**
 * The benchmarks by name, in the order in which `all` runs them.
 */

import { falseAlarms } from './alarms/false-alarms.js'
import { beats } from './beats/beats.js'
import { crowd, idle, synced, web } from './crowd/crowd.js'
import { commit } from './data/commit.js'
import { throughput } from './data/throughput.js'
import { deployed } from './deployed/deployed.js'
import { ipc } from './ipc/ipc.js'
import { load } from './load/load.js'
import { reload } from './load/reload.js'
import { outbox } from './outbox/outbox.js'
import { overload } from './overload/overload.js'
import { partitions } from './partitions/partitions.js'
import { latency } from './pauses/latency.js'
import { rejoin } from './pauses/rejoin.js'
import { queries } from './service/queries.js'
import { service } from './service/service.js'
import { copies } from './storage/copies.js'
import { storage } from './storage/storage.js'
import type { Benchmark } from './support/findings.js'
import { switchover } from './switchover/switchover.js'
import { archive } from './tables/archive.js'
import { reading } from './tables/reading.js'
import { tables } from './tables/tables.js'
import { backlog } from './takeover/backlog.js'
import { failover, floors } from './takeover/calls.js'
import { takeover } from './takeover/takeover.js'

export const benchmarks: readonly Benchmark[] = [
  failover,
  floors,
  takeover,
  backlog,
  switchover,
  latency,
  rejoin,
  commit,
  throughput,
  deployed,
  crowd,
  synced,
  web,
  idle,
  service,
  overload,
  queries,
  tables,
  reading,
  archive,
  storage,
  copies,
  partitions,
  outbox,
  beats,
  load,
  reload,
  ipc,
  falseAlarms,
]
