import { limits } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { SagaStart } from '../start.ts'
import { childInboxName } from '../storage/child-messages.ts'
import { type Inbox, putInbox } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { putReply, replyKey } from '../storage/replies.ts'
import { rowKey } from '../storage/saga-rows.ts'

/** The inbox that a retry has kept for the next child of this step. */
export function keptInboxFor({ inbox }: Journal, step: string): Inbox | undefined {
  const wanted = childInboxName(step)
  return inbox.messages.find(({ name }) => name === wanted)?.data as Inbox | undefined
}

/** Adds the kept messages to the commit that starts a child, so that they precede its deadlines and any new message. */
export function withFirstInbox(start: SagaStart, saga: string, kept: Inbox | undefined): SagaStart {
  if (kept === undefined) return start
  const put = putInbox({ key: rowKey(saga, 'in', start.id) }, kept)
  return { ...start, operations: [...start.operations, put] }
}

/**
 * Marks the replies to the kept questions as pending, or a repeated `run.ask` would take them for expired. One commit may
 * not hold them all, so this precedes the child's start.
 */
export async function expectReplies(
  { store }: BlockContext,
  { claimed }: Journal,
  { saga, start, kept }: { readonly saga: string; readonly start: SagaStart; readonly kept: Inbox },
): Promise<void> {
  const puts = kept.messages.flatMap(({ replyTo }) =>
    replyTo === undefined ? [] : putReply(replyKey(saga, start.id, replyTo), { isPending: true }),
  )
  // If a comparison fails, so does the start, which has the same ones.
  const comparisons = [start.unused, claimed.claim]
  while (puts.length > 0)
    await store.commit({ comparisons, operations: puts.splice(0, limits.commitOperationsMax) })
}

interface Releases {
  /** The names of the inboxes to remove in the next commit. */
  readonly names: Set<string>
  last: Promise<void>
}

/** Children that start together share a commit, because each would otherwise conflict with all others. */
const releases = new WeakMap<Journal, Releases>()

/** Removes the kept messages from the parent's inbox once the child has started. It can be repeated after a crash. */
export async function releaseKeptMessages(journal: Journal, step: string): Promise<void> {
  const pending = releases.get(journal) ?? { names: new Set<string>(), last: Promise.resolve() }
  releases.set(journal, pending)
  pending.names.add(childInboxName(step))
  pending.last = pending.last.then(() => removeNamed(journal, pending.names))
  await pending.last
}

async function removeNamed(journal: Journal, names: Set<string>): Promise<void> {
  while (names.size > 0) {
    const { inbox } = journal
    const removed = [...names]
    const messages = inbox.messages.filter(({ name }) => !names.has(name))
    if (await journal.writeInbox({ ...inbox, messages })) for (const name of removed) names.delete(name)
  }
}
