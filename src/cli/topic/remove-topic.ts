import { checkTopicName } from '../../ports/event-log/limits.ts'
import { type CommandContext, say } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

/** Implements `dure topic remove`. */
export async function removeTopic(
  context: CommandContext,
  name: string,
  { yes, ...options }: GlobalOptions & { readonly yes?: boolean },
): Promise<void> {
  checkTopicName(name)
  const effect = `permanently deletes the topic ${name} with its events, consumer groups and dead letters`
  await confirmRemoval(context, { name, effect, yes })
  const existed = await withTopics(context, options, 'topic remove', ({ dure }) =>
    inSteps(dure.topic(name).remove({ timeoutMs: options.timeoutMs })),
  )
  say(context, existed ? `topic ${name} was removed` : `there is no topic called ${name}`)
  if (!existed) context.exitCode = exitCodes.no
}
