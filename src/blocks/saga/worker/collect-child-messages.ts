import { counted, namedList } from '../../../foundation/text/counted.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import {
  type ChildMessages,
  readChildMessages,
  unwrapped,
  withChildInboxes,
} from '../storage/child-messages.ts'
import { jsonBytes } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { DATA_BYTES_MAX, isRepeated } from '../storage/saga-rows.ts'
import { warnOfUnkept } from '../storage/taken-messages.ts'

/** Leaves room in the inbox, because the run may need a message before it starts its children again. */
const INBOX_BYTES_MAX = 0.9 * DATA_BYTES_MAX
/** Limits how many children have their messages in memory at once. */
const CHILDREN_PER_BATCH = 64

/**
 * Keeps the messages of the children that `retry({ from })` replaces. These children have been compensated,
 * so they accept no further message. It can be repeated after a crash, until their steps are deleted.
 */
export async function collectChildMessages(context: BlockContext, journal: Journal): Promise<void> {
  const { claimed, run, steps } = journal
  const parent = { saga: claimed.saga, id: claimed.id, run }
  const keptOrders = new Set(run.repair?.keptCalls)
  const calls = [...steps].filter(
    ([, record]) => keptOrders.has(record.order) && record.child && isRepeated(journal, record),
  )
  while (calls.length > 0) {
    const batch = calls.splice(0, CHILDREN_PER_BATCH)
    const children = await journal.withRetries(() => readChildMessages(context.store, parent, batch))
    await keep(context, journal, children)
  }
}

async function keep(
  context: BlockContext,
  journal: Journal,
  children: readonly ChildMessages[],
): Promise<void> {
  const unfit = await storeWhatFits(journal, children)
  const taken = children.flatMap((each) => (unfit.includes(each) ? [] : each.taken))
  warnOfUnkept(context, journal.claimed, taken)
  const unknown = [
    ...children.flatMap((each) => each.unknown),
    ...unfit.map(({ step, wrapped }) => {
      const messages = counted(unwrapped([wrapped!]).length, 'message')
      return [step, `has ${messages}, and the run's inbox has no room left`] as const
    }),
  ]
  if (unknown.length === 0) return
  const where = `saga ${journal.claimed.saga}/${journal.claimed.id}`
  const named = unknown.map(([step, reason]) => `${step} (its child ${reason})`)
  logOf(context).warn(
    { event: 'message-dropped', where, steps: unknown.map(([step]) => step) },
    `${where}: the retry cannot keep the messages of the ${namedList('step', named)}. Send what is still needed to the new children`,
  )
}

/** A child gets all its messages or none, so that it never sees them with a gap. Returns those that get none. */
async function storeWhatFits(journal: Journal, children: readonly ChildMessages[]): Promise<ChildMessages[]> {
  const withMessages = children.filter(({ wrapped }) => wrapped !== undefined)
  const names = new Set(withMessages.map(({ wrapped }) => wrapped!.name))
  for (;;) {
    const { inbox } = journal
    // What an interrupted repair has stored is replaced, so it must not count twice.
    const others = { ...inbox, messages: inbox.messages.filter(({ name }) => !names.has(name)) }
    let roomBytes = INBOX_BYTES_MAX - jsonBytes(others)
    const fitting: ChildMessages[] = []
    const unfit: ChildMessages[] = []
    for (const child of withMessages) {
      const sizeBytes = jsonBytes(child.wrapped) + ','.length
      if (sizeBytes > roomBytes) unfit.push(child)
      else {
        fitting.push(child)
        roomBytes -= sizeBytes
      }
    }
    const inboxes = fitting.map(({ wrapped }) => wrapped!)
    if (names.size === 0 || (await journal.writeInbox(withChildInboxes(others, inboxes)))) return unfit
  }
}
