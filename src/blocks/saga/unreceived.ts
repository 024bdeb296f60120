import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { unwrapped } from './storage/child-messages.ts'
import { withoutIds } from './storage/derived-ids.ts'
import { type Inbox, type Message, readInbox } from './storage/inbox.ts'
import { returnedMessages } from './storage/next-generation.ts'
import { rowKey, type StepRecord } from './storage/saga-rows.ts'

const NAMES_LOGGED_MAX = 5

/** A message that `run.send` accepted, and that the run had not received when it ended. */
export interface UnreceivedMessage {
  readonly name: string
  readonly sentAtMs?: number
  /** With `results`: the message, as stored in JSON. */
  readonly data?: unknown
}

interface Progress {
  readonly inbox: Inbox
  readonly steps: ReadonlyMap<string, StepRecord>
}

const messagesLeft = (progress: Progress): Message[] =>
  [...returnedMessages(progress), ...unwrapped(progress.inbox.messages)].filter(
    ({ name }) => !name.startsWith('\0'),
  )

interface EndedRun {
  readonly saga: string
  readonly id: string
  readonly steps: Iterable<readonly [string, StepRecord]>
  readonly results: boolean | undefined
}

/** Returns the field `unreceived` of a run's state. */
export async function readUnreceived(
  store: KeyValueStore,
  { saga, id, steps, results }: EndedRun,
  call: CallOptions,
): Promise<{ readonly unreceived?: readonly UnreceivedMessage[] }> {
  const { inbox } = readInbox(saga, id, await store.get(rowKey(saga, 'in', id), call))
  const unreceived = messagesLeft({ inbox, steps: new Map(steps) }).map(({ name, sentAt, data }) => ({
    name,
    ...(sentAt !== undefined && { sentAtMs: sentAt }),
    ...(results && data !== undefined && { data }),
  }))
  return unreceived.length === 0 ? {} : { unreceived }
}

/**
 * Logs the messages that a run has left at its end, except those that were logged when a schema refused them. It is
 * ordinary for a message to lose a race, so that is logged only once for each saga and message name.
 */
export function logUnreceived(context: BlockContext, saga: string, id: string, progress: Progress): void {
  const left = messagesLeft(progress).filter(({ isRefused }) => !isRefused)
  if (left.length === 0) return
  const losers = new Set(returnedMessages(progress).map(({ name }) => name))
  for (const { racesFor, end } of progress.steps.values()) if (racesFor && !end) losers.add(racesFor)
  const names = [...new Set(left.map(({ name }) => name))]
  const isOrdinary = names.every((name) => losers.has(name))
  const shown = names.slice(0, NAMES_LOGGED_MAX).join(', ')
  const where = `saga ${saga}/${id}`
  const fields = { event: 'message-unreceived' as const, where, count: left.length }
  const what = left.length === 1 ? 'a message that was' : `${left.length} messages that were`
  const message = `${where}: ended without receiving ${what} accepted (${shown}): see unreceived in run.state()`
  if (!isOrdinary) return logOf(context).warn(fields, message)
  logOf(context).warnOnce(
    fields,
    `${message}. Later runs in which these messages lose a race are not logged`,
    `message-unreceived ${saga}/${withoutIds(shown)}`,
  )
}
