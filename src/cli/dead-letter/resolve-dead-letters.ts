import { Dure } from '../../app/dure.ts'
import { findDeadEvents, findDeadLetters, OUTBOX } from '../../app/find-dead-letters.ts'
import { hasCode } from '../../blocks/core/classify-error.ts'
import { discardDeadLetter, olderThan, replaySelected } from '../../blocks/queue/admin.ts'
import { internal } from '../../foundation/internal.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'

/**
 * Replays or discards the dead letters with this id or key, or all of them if `id` is undefined. One that cannot be
 * replayed is reported, and does not stop the others.
 */
export async function resolveDeadLetters(
  context: CommandContext,
  action: 'replay' | 'discard',
  name: string,
  id: string | undefined,
  options: GlobalOptions & {
    readonly name?: string
    readonly keepKeys?: boolean
    readonly olderThan?: number
    readonly yes?: boolean
  },
): Promise<void> {
  if (action === 'discard' && id === undefined) {
    const { olderThan: ageMs, yes } = options
    const ofAge = ageMs === undefined ? '' : ` that failed at least ${formatDuration(ageMs)} ago`
    const effect = `permanently deletes all dead letters of ${printable(name)}${ofAge}`
    await confirmRemoval(context, { name, effect, yes })
  }
  const call = { timeoutMs: options.timeoutMs }
  const discarding = { ...call, keepKeys: options.keepKeys }
  let count = 0
  let refusals = 0
  const refuse = ({ message }: Error): void => {
    refusals++
    say(context, printable(message))
  }
  await withStore(context, options, 'dead-letter', async (store) => {
    const dure = new Dure(store)
    const resolveJobs = async (one: string | undefined): Promise<number> => {
      const queue = dure.queue(name)
      const blocks = dure[internal].context
      if (action === 'discard')
        return one === undefined
          ? queue.discardDeadLetters(withoutUndefined({ ...discarding, olderThanMs: options.olderThan }))
          : Number(await discardDeadLetter(blocks, name, one, discarding))
      const selection = { ids: one === undefined ? undefined : [one], name: options.name }
      const { replayed, refused } = await replaySelected(blocks, name, selection, call)
      for (const error of refused.values()) refuse(error)
      return replayed.size
    }
    if (id === undefined && name !== OUTBOX) count += await inSteps(resolveJobs(undefined))
    const isSelected = olderThan(dure[internal].context, options.olderThan)
    let isListed = false
    for await (const letter of (id === undefined ? findDeadEvents : findDeadLetters)(store, name, call)) {
      if (id !== undefined && letter.id !== id && letter.key !== id) continue
      isListed = true
      if (options.name !== undefined && letter.name !== options.name) continue
      if (!isSelected(letter.failedAtMs)) continue
      try {
        if (await inSteps(action === 'discard' ? letter.discard(discarding) : letter.replay(call))) count++
      } catch (error) {
        if (!hasCode(error, 'not-unique') && !hasCode(error, 'invalid')) throw error
        refuse(error as Error)
      }
    }
    // A long idempotency key, and the displaced id that `dure job list` shows, differ from the stored id.
    if (id && !isListed && name !== OUTBOX) count += await resolveJobs(id)
  })
  const isMissing = id !== undefined && count + refusals === 0
  if (isMissing || refusals > 0) context.exitCode = exitCodes.no
  if (!isMissing) return say(context, `${count} ${action === 'replay' ? 'replayed' : 'removed'}`)
  const named = options.name === undefined ? '' : ` named ${options.name}`
  say(
    context,
    printable(
      `${name} has no dead letter${named} with the id or key ${id}: see \`dure dead-letter list ${name}\``,
    ),
  )
}
