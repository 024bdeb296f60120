import { Dure } from '../../app/dure.ts'
import { hasRows } from '../../blocks/queue/inspect.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { counted, formatCount } from '../../foundation/text/counted.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'

type Options = GlobalOptions & { readonly yes?: boolean }

/** Implements `dure queue clear`. */
export async function clearQueue(context: CommandContext, name: string, options: Options): Promise<void> {
  const { timeoutMs, yes } = options
  await withStore(context, options, 'queue clear', async (store) => {
    const queue = new Dure(store).queue(name)
    const { waiting, delayed } = await queue.count({ timeoutMs })
    const effect = `cancels all waiting and delayed jobs of ${name}, currently ${formatCount(waiting + delayed)}`
    await confirmRemoval(context, { name, effect, yes })
    const cancelled = await inSteps(queue.clear({ timeoutMs }))
    if (options.json) await writeJson(context, { name, cancelled })
    say(context, `${counted(cancelled, 'job')} of ${name} cancelled`)
  })
}

/** Implements `dure queue remove`. */
export async function removeQueue(context: CommandContext, name: string, options: Options): Promise<void> {
  const { timeoutMs, yes } = options
  checkResourceName('queue', name)
  await withStore(context, options, 'queue remove', async (store) => {
    if (!(await hasRows(store, name, { timeoutMs }))) {
      context.exitCode = exitCodes.no
      return say(context, `there is no queue called ${name}: see \`dure queue list\``)
    }
    const queue = new Dure(store).queue(name)
    const { waiting, delayed, running, failed } = await queue.count({ timeoutMs })
    if (waiting + delayed + running > 0)
      refuseArgument(
        `the queue ${name} cannot be removed while it has jobs (${waiting} waiting, ${delayed} delayed, ${running} running)`,
        `stop its producers, run \`dure queue clear ${name}\`, and wait for the running jobs`,
      )
    const effect = `permanently deletes the queue ${name} with its results, idempotency keys, schedules, limits and ${counted(failed, 'dead letter')}`
    await confirmRemoval(context, { name, effect, yes })
    await inSteps(queue.remove({ timeoutMs }))
    say(context, `queue ${name} was removed`)
  })
}
