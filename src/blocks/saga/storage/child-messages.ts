import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { Message } from './inbox.ts'
import { readSteps } from './remaining-effects.ts'
import { type RunRecord, readRun, rowKey, type StepRecord } from './saga-rows.ts'
import { type TakenMessage, takenMessages } from './taken-messages.ts'
import { isChildOf } from './tombstone.ts'

/** The name of the message in a parent's inbox whose data is the first inbox of that step's next child. */
export const childInboxName = (step: string): string => `\0${step}\0`

export const isChildInbox = ({ name }: Message): boolean => name.startsWith('\0') && name.endsWith('\0')

/** Replaces each inbox of a child with the messages in it. */
export const unwrapped = (messages: readonly Message[]): Message[] =>
  messages.flatMap((each) => (isChildInbox(each) ? unwrapped(each.data as Message[]) : each))

/** What the descendants of a run have received. A step of a child is named `call/step`. */
export interface ChildMessages {
  readonly taken: readonly TakenMessage[]
  /** The same messages, wrapped for the run's inbox. */
  readonly inboxes: readonly Message[]
  /** The reason for each child whose messages cannot be known, by its step. */
  readonly unknown: readonly (readonly [step: string, reason: string])[]
}

interface Run {
  readonly saga: string
  readonly id: string
  readonly run: RunRecord
}

type Steps = Iterable<readonly [string, StepRecord]>

/** Reads the messages that the children of these steps, and their descendants, have received. */
export async function readChildMessages(
  store: KeyValueStore,
  parent: Run,
  steps: Steps,
  call: CallOptions,
): Promise<ChildMessages> {
  const taken: TakenMessage[][] = []
  const inboxes: Message[] = []
  const unknown: (readonly [string, string])[] = []
  for (const [step, record] of steps) {
    const child = record.child && (await readChild(store, parent, record, call))
    if (typeof child === 'string') unknown.push([step, child])
    if (typeof child !== 'object') continue
    const own = takenMessages(child.steps)
    const inner = await readChildMessages(store, child, child.steps, call)
    const data = [...own.map(({ message }) => message), ...inner.inboxes]
    if (data.length > 0) inboxes.push({ name: childInboxName(step), data })
    taken.push([...own, ...inner.taken].map((each) => ({ ...each, step: `${step}/${each.step}` })))
    for (const [path, reason] of inner.unknown) unknown.push([`${step}/${path}`, reason])
  }
  return { taken: taken.flat(), inboxes, unknown }
}

/** Returns the reason if the child's journal is not available, and undefined if the child never started. */
async function readChild(
  store: KeyValueStore,
  parent: Run,
  { child, end }: StepRecord,
  { signal, timeoutMs }: CallOptions,
): Promise<(Run & { readonly steps: ReadonlyMap<string, StepRecord> }) | string | undefined> {
  const { saga, id } = child!
  try {
    // The steps come first, because a run that still exists afterwards had not lost any.
    const steps = await readSteps(store, { saga, id }, { signal, timeoutMs })
    const stored = await store.get(rowKey(saga, 'run', id), { signal, timeoutMs })
    const run = stored.exists ? readRun(stored, `the saga ${saga}/${id}`) : undefined
    if (run === undefined || !isChildOf(parent, run)) return end && 'was removed'
    // The new child starts with its first generation, whose messages are no longer stored.
    return run.generation ? 'has continued as new' : { saga, id, run, steps }
  } catch (error) {
    // The retry itself needs no access to the child, so it only warns.
    if (hasCode(error, 'forbidden') || hasCode(error, 'corrupt')) return 'cannot be read'
    throw error
  }
}
