import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../core/classify-error.ts'
import { readConcurrently } from '../../core/rows/read-concurrently.ts'
import { readRun } from './decode-rows.ts'
import { type Inbox, type Message, readInbox } from './inbox.ts'
import { type Run, readSteps } from './remaining-effects.ts'
import { isRepeated, type Progress, rowKey, type StepRecord } from './saga-rows.ts'
import { type TakenMessage, takenMessages, withTakenMessages } from './taken-messages.ts'
import { isChildOf } from './tombstone.ts'

/** The name of the message in a parent's inbox whose data is the first inbox of that step's next child. */
export const childInboxName = (step: string): string => `\0${step}\0`

const isChildInbox = ({ name }: Message): boolean => name.startsWith('\0') && name.endsWith('\0')

/** False for the messages that report the end of a child or of jobs, which belong to one step of one journal. */
export const outlivesSteps = (message: Message): boolean =>
  !message.name.startsWith('\0') || isChildInbox(message)

/** Replaces each inbox of a child with the messages in it. */
export const unwrapped = (messages: readonly Message[]): Message[] =>
  messages.flatMap((each) => (isChildInbox(each) ? unwrapped((each.data as Inbox).messages) : each))

/** Each of the `inboxes` replaces an earlier one for its step. */
export function withChildInboxes(inbox: Inbox, inboxes: readonly Message[]): Inbox {
  const names = new Set(inboxes.map(({ name }) => name))
  return { ...inbox, messages: [...inbox.messages.filter(({ name }) => !names.has(name)), ...inboxes] }
}

/** The messages of one child and its descendants. A step of a child is named `call/step`. */
export interface ChildMessages {
  readonly step: string
  /** The messages that their steps have received. */
  readonly taken: readonly TakenMessage[]
  /** Those and the unread ones, with their idempotency keys, wrapped for the parent's inbox. Absent if there are none. */
  readonly wrapped?: Message | undefined
  /** The reason for each descendant whose messages cannot be known, by its step. */
  readonly unknown: readonly (readonly [step: string, reason: string])[]
}

type Call = readonly [step: string, record: StepRecord]

/** Reads the messages of the children that these steps have started. They are final once those children have ended. */
export async function readChildMessages(
  store: KeyValueStore,
  parent: Run,
  steps: Iterable<Call>,
): Promise<ChildMessages[]> {
  const calls = [...steps].filter(([, { child }]) => child !== undefined)
  return Array.fromAsync(readConcurrently(calls, (call) => readTree(store, parent, call)))
}

/** Returns a step of these children or their descendants that has received a message, or a call whose child cannot show that. */
export async function findChildMessage(
  store: KeyValueStore,
  parent: Run,
  steps: Iterable<Call>,
): Promise<string | undefined> {
  const find = async ([step, record]: Call): Promise<string | undefined> => {
    const child = await readChild(store, parent, record)
    if (typeof child !== 'object') return child && step
    const own = takenMessages(child.steps).find((each) => !each.isSkipped && !isRepeated(child, each.record))
    const inner = own?.step ?? (await findChildMessage(store, child, child.steps))
    return inner && `${step}/${inner}`
  }
  const calls = [...steps].filter(([, { child }]) => child !== undefined)
  for await (const found of readConcurrently(calls, find)) if (found !== undefined) return found
  return undefined
}

async function readTree(store: KeyValueStore, parent: Run, [step, record]: Call): Promise<ChildMessages> {
  const child = await readChild(store, parent, record)
  if (typeof child !== 'object') return { step, taken: [], unknown: child ? [[step, child]] : [] }
  // An operator has skipped its compensation, so it still uses its messages.
  if (child.run.endedAt === undefined) return { step, taken: [], unknown: [[step, 'has not ended']] }
  // An unfinished retry of the child itself has already kept or dropped the messages of its steps.
  const own = takenMessages(child.steps).filter((each) => !isRepeated(child, each.record))
  const inner = await readChildMessages(store, child, child.steps)
  const unread = { messages: child.inbox.messages.filter(outlivesSteps), keys: child.inbox.keys }
  const inbox = withChildInboxes(
    withTakenMessages(unread, own),
    inner.flatMap(({ wrapped }) => wrapped ?? []),
  )
  const taken = [...own, ...inner.flatMap((each) => each.taken)]
  return {
    step,
    taken: taken.map((each) => ({ ...each, step: `${step}/${each.step}` })),
    wrapped: inbox.messages.length === 0 ? undefined : { name: childInboxName(step), data: inbox },
    unknown: inner.flatMap((each) => each.unknown).map(([path, reason]) => [`${step}/${path}`, reason]),
  }
}

/** Returns the reason if the child's journal is not available, and undefined if the child never started. */
export async function readChild(
  store: KeyValueStore,
  parent: Run,
  { child, end }: StepRecord,
): Promise<(Run & Progress & { readonly inbox: Inbox }) | string | undefined> {
  const { saga, id } = child!
  try {
    // The steps come first, because a run that still exists afterwards had not lost any.
    const steps = await readSteps(store, { saga, id }, {})
    const [stored, inbox] = await getMany(store, [rowKey(saga, 'run', id), rowKey(saga, 'in', id)])
    const run = stored!.exists ? readRun(stored!, `the saga ${saga}/${id}`) : undefined
    if (run === undefined || !isChildOf(parent, run)) return end && 'was removed'
    // The new child starts with its first generation, whose messages are no longer stored.
    if (run.generation) return 'has continued as new'
    return { saga, id, run, steps, inbox: readInbox(saga, id, inbox!).inbox }
  } catch (error) {
    // The repair can go on without these messages, so it only warns.
    if (hasCode(error, 'forbidden') || hasCode(error, 'corrupt')) return 'cannot be read'
    throw error
  }
}
