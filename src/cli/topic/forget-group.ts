import { type CommandContext, say } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

/** Implements `dure topic forget`. */
export async function forgetGroup(
  context: CommandContext,
  topic: string,
  group: string,
  options: GlobalOptions & { readonly yes?: boolean },
): Promise<void> {
  const { timeoutMs, yes } = options
  const effect = `permanently deletes the consumer group ${group}, so that ${topic} no longer retains its unhandled events`
  await confirmRemoval(context, { name: group, effect, yes })
  const wasThere = await withTopics(context, options, 'topic forget', ({ dure }) =>
    inSteps(dure.topic(topic).forget(group, { timeoutMs })),
  )
  say(context, wasThere ? `removed the consumer group ${group}` : `${topic} has no consumer group ${group}`)
  if (!wasThere) context.exitCode = exitCodes.no
}
