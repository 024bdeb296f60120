import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { countOlderSessions } from '../../core/claim/session-rows.ts'
import { hasCode } from '../../core/classify-error.ts'
import { logOf } from '../../core/monitor.ts'

/** A program that changes many keys checks at most this often. */
const INTERVAL_MS = 1_000

const checkedAtMs = new WeakMap<BlockContext, Map<string, number>>()

const countedByCaller = new WeakSet<BlockContext>()

/** Turns the warning off for a client whose caller reports the count itself, and may have more roles to read it. */
export const leaveCountToCaller = (context: BlockContext): void => void countedByCaller.add(context)

/** Returns null if the user may not list the sessions of a cluster, which the roles of blocks do not allow. */
export async function countOlderProcesses(
  context: BlockContext,
  options: CallOptions,
): Promise<number | null> {
  try {
    return await countOlderSessions(context.store, options)
  } catch (error) {
    if (hasCode(error, 'forbidden')) return null
    throw error
  }
}

/**
 * Warns if workers may ignore what `call` has stored. An idle worker of an earlier release does not show what it works
 * on, so each such process counts.
 */
export async function warnOfOlderProcesses(
  context: BlockContext,
  where: string,
  call: string,
  options: CallOptions,
): Promise<void> {
  if (countedByCaller.has(context)) return
  const times = checkedAtMs.get(context) ?? checkedAtMs.set(context, new Map()).get(context)!
  const nowMs = context.runtime.clock.monotonicMs()
  if (nowMs - (times.get(where) ?? Number.NEGATIVE_INFINITY) < INTERVAL_MS) return
  times.set(where, nowMs)
  const warn = (message: string, err?: unknown): void =>
    logOf(context).warn({ event: 'older-processes', where, ...(err !== undefined && { err }) }, message)
  try {
    const count = await countOlderProcesses(context, options)
    if (count === null) {
      times.set(where, Number.POSITIVE_INFINITY)
      warn(
        `${where}: ${call} has been stored, but this user may not check for processes of a release before 0.8.0, whose workers ignore it: an administrator can check with key.state()`,
      )
    } else if (count > 0) warn(`${where}: ${call} has been stored, but ${describeOlderProcesses(count)}`)
  } catch (error) {
    // The change has been stored, so the call must not fail.
    warn(`${where}: ${call} has been stored, but the check for workers that would ignore it failed`, error)
  }
}

const describeOlderProcesses = (count: number): string =>
  `${count === 1 ? 'a process' : `${count} processes`} of a release before 0.8.0 ${count === 1 ? 'is' : 'are'} connected, whose workers ignore it: upgrade or stop ${count === 1 ? 'that process' : 'them'}`
