import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, Comparison, Stored } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { afterCrashes } from '../claim/crashed-jobs.ts'
import { readDebounced } from '../debounce.ts'
import { decodeLocator } from '../find-job.ts'
import { locationInId } from '../job-id.ts'
import { cancelledMessage, decodeOutcome } from '../job-outcome.ts'
import {
  attemptName,
  decodeJob,
  type Position,
  type QueueRef,
  rowKey,
  runKey,
  type StoredJob,
  withoutLabel,
} from '../job-rows.ts'
import { decodeLease, REMOTE_WORKER, type StoredLease } from '../remote-lease.ts'
import { remoteRules } from './remote-failures.ts'
import type { JobTicket, TicketResult } from './remote-types.ts'

/** Maximum number of job rows per read. It is limited because a row may hold a megabyte of job data. */
const KEYS_PER_READ = 64

/** A job that a remote worker still holds: its ticket (job id and fencing token) is valid. */
export interface HeldJob {
  /** The job, with its latest progress. Its attempt count includes the current attempt. */
  readonly job: StoredJob
  readonly checkpoint: Comparison
  readonly session: Comparison
  readonly lease: StoredLease
}

/**
 * Reads the job of each ticket (a job id and fencing token). An element of the result is undefined if that claim has
 * ended.
 */
export async function readHeld(
  source: QueueRef,
  tickets: readonly JobTicket[],
  call: CallOptions,
): Promise<(HeldJob | undefined)[]> {
  const { context, queue } = source
  const checkpointKeys = tickets.map(({ id }) => rowKey(queue, 'checkpoint', id))
  const [rows, checkpoints] = await Promise.all([
    readRunRows(source, tickets, call),
    readAll(context, checkpointKeys, call),
  ])
  const names = [...new Set(rows.flatMap((row) => row?.holder.session ?? []))]
  const sessions = await readAll(context, names.map(utf8), call)
  return Promise.all(
    rows.map(async (found, at): Promise<HeldJob | undefined> => {
      const session = found && sessions[names.indexOf(found.holder.session)]
      if (found === undefined || session?.value === undefined) return undefined
      const stored = decodeJob(found.row)
      const job = stored.debounce ? (await readDebounced(context, queue, stored, call)).job : stored
      const lease = decodeLease(session.value)
      const startedAt = Math.floor(lease.claimedAt)
      const running = { ...job, begun: job.begun + 1, progress: checkpoints[at]!.value, startedAt }
      return {
        job: afterCrashes(running, remoteRules(source, lease).policy),
        checkpoint: { key: checkpointKeys[at]!, version: checkpoints[at]!.version },
        session: { key: utf8(found.holder.session), version: session.version },
        lease,
      }
    }),
  )
}

/**
 * Reads the `run` row of each ticket (a job id and fencing token). Finding that row requires the job's queue position.
 * Most job ids encode it; otherwise it comes from the job's locator row.
 */
async function readRunRows(
  { context, queue }: QueueRef,
  tickets: readonly JobTicket[],
  call: CallOptions,
): Promise<(ReturnType<typeof withoutLabel> | undefined)[]> {
  const rows: (ReturnType<typeof withoutLabel> | undefined)[] = tickets.map(() => undefined)
  const read = async (positions: readonly (readonly [at: number, Position | undefined])[]): Promise<void> => {
    const known = positions.filter(([, position]) => position !== undefined)
    const keys = known.map(([, position]) => runKey(queue, position!))
    for (const [i, { value, version }] of (await readAll(context, keys, call)).entries()) {
      const [at] = known[i]!
      if (value === undefined || version !== tickets[at]!.token) continue
      const found = withoutLabel({ key: keys[i]!, value, version })
      if (found.holder.worker === REMOTE_WORKER) rows[at] = found
    }
  }
  await read(tickets.map(({ id }, at) => [at, locationInId(id)]))
  const missing = [...rows.keys()].filter((at) => rows[at] === undefined)
  const keys = missing.map((at) => rowKey(queue, 'used', tickets[at]!.id))
  const locators = await readAll(context, keys, call)
  await read(
    locators.map(({ value, version }, i) => [
      missing[i]!,
      value && decodeLocator({ key: keys[i]!, value, version }).location,
    ]),
  )
  return rows
}

/**
 * The response to a remote worker whose claim on a job has ended. `isCompleted` means that the same attempt has already
 * completed the job.
 */
export type Refusal = Extract<TicketResult, { ok: false }> & { readonly isCompleted: boolean }

/** Finds out why a remote worker's claim on a job has ended. */
export async function refusalOf(
  { context, queue }: QueueRef,
  { id, token }: JobTicket,
  call: CallOptions,
): Promise<Refusal> {
  const keys = [rowKey(queue, 'cancel', attemptName(id, token)), rowKey(queue, 'end', id)]
  const [cancel, end] = await getMany(context.store, keys, call)
  const outcome = end!.value && decodeOutcome(queue, id, end!.value)
  const cancellation =
    outcome?.ended === 'cancelled'
      ? cancelledMessage(id, outcome.error!)
      : cancel!.value && text(cancel!.value)
  if (cancellation !== undefined)
    return { id, ok: false, code: 'job-cancelled', message: cancellation, isCompleted: false }
  const isCompleted = outcome?.token === token
  const message = isCompleted
    ? `the job ${id} of ${queue} was already completed with the token ${token}`
    : `the token ${token} does not hold the job ${id} of ${queue}, because its lease or its attempt has ended: stop working on it, and send heartbeats well within the lease`
  return { id, ok: false, code: 'lease-lost', message, isCompleted }
}

async function readAll(
  { store }: BlockContext,
  keys: readonly Uint8Array[],
  call: CallOptions,
): Promise<Stored[]> {
  const reads: Promise<readonly Stored[]>[] = []
  for (let at = 0; at < keys.length; at += KEYS_PER_READ)
    reads.push(getMany(store, keys.slice(at, at + KEYS_PER_READ), call))
  return (await Promise.all(reads)).flat()
}
