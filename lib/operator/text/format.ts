/**
 * Formats numbers, sizes and times for the command line, the log and the status page. The page
 * loads this folder in a browser, so its files import only each other and types.
 */

import type { StorageStatus } from '../../api/status.js'

/** '1,204,331'. */
export function count(number: number): string {
  return number.toLocaleString('en-US')
}

/** '1 frame', '2,000 frames'. */
export function counted(number: number, noun: string): string {
  return `${count(number)} ${noun}${number === 1 ? '' : 's'}`
}

export function size(bytes: number): string {
  if (bytes < 1_000) return `${bytes} B`
  if (bytes < 1e6) return `${(bytes / 1e3).toFixed(1)} kB`
  return bytes < 1e9 ? `${(bytes / 1e6).toFixed(1)} MB` : `${(bytes / 1e9).toFixed(1)} GB`
}

/** 'frame 1,204 on disk, 3.1 MB', 'recovering, 40 % of 210.0 MB'. */
export function storageText(storage: StorageStatus | undefined): string {
  if (storage === undefined) return 'none'
  const { state, recovery, durableFrameNo, unwrittenFrames, diskBytes } = storage
  if (recovery) {
    const { bytes, totalBytes } = recovery
    return `recovering, ${percent(bytes / Math.max(1, totalBytes))} of ${size(totalBytes)}`
  }
  if (state === 'failing') return `failing, ${counted(unwrittenFrames, 'frame')} not on disk`
  return state === 'ok' ? `frame ${count(durableFrameNo)} on disk, ${size(diskBytes)}` : state
}

/** 'ok, lag 400 ms', 'failing, lag 12 s, 1 gap'. */
export function archiveText(storage: StorageStatus | undefined): string {
  if (storage?.archive === undefined) return 'none'
  const { state, lagMs, gaps } = storage.archive
  const parts = [state, lagMs && `lag ${duration(lagMs)}`, gaps && counted(gaps, 'gap')]
  return parts.filter(Boolean).join(', ')
}

/** Formats a ratio from 0 to 1: '3 %', '0.4 %'. */
export function percent(ratio: number): string {
  return `${Number((100 * ratio).toFixed(ratio < 0.1 ? 1 : 0))} %`
}

/** '0.12 ms', '120 ms', '1.2 s', '12 s', '3 h 12 min'. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${roundMillis(ms)} ms`
  if (ms < 10_000) return `${Math.floor(ms / 100) / 10} s`
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 60) return `${seconds} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  if (hours < 48) return `${hours} h ${minutes % 60} min`
  return `${Math.floor(hours / 24)} d ${hours % 24} h`
}

/** Keeps two decimals below 10 ms, and none above. */
export function roundMillis(ms: number): number {
  return ms < 10 ? Number(ms.toFixed(2)) : Math.round(ms)
}

/** Local date and time: '2026-12-20 03:14:22'. */
export function dayAndTime(at: number): string {
  return `${day(at)} ${timeOfDay(at)}`
}

/** Local date: '2026-12-20'. */
export function day(at: number): string {
  const date = new Date(at)
  return `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())}`
}

/** Local time: '03:14:22'. */
export function timeOfDay(at: number): string {
  const date = new Date(at)
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(':')
}

/** Local time with milliseconds: '03:14:22.042'. */
export function exactTime(at: number): string {
  return `${timeOfDay(at)}.${String(Math.floor(at) % 1_000).padStart(3, '0')}`
}

export function capitalize(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1)
}

/** Turns a lower-case message into a sentence with a capital and a full stop. */
export function sentence(text: string): string {
  return /[.!?…]$/.test(text) ? capitalize(text) : `${capitalize(text)}.`
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0')
}
