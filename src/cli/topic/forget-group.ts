import { type CommandContext, say } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

/** Implements `dure topic forget`. */
export async function forgetGroup(
  context: CommandContext,
  topic: string,
  group: string,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs } = options
  const wasThere = await withTopics(context, options, 'topic forget', ({ dure }) =>
    inSteps(dure.topic(topic).forget(group, { timeoutMs })),
  )
  say(context, wasThere ? `removed the consumer group ${group}` : `${topic} has no consumer group ${group}`)
  if (!wasThere) context.exitCode = exitCodes.no
}
