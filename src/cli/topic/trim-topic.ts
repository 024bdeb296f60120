import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatCount } from '../output/format.ts'
import { withTopics } from './with-topics.ts'

interface TrimTopicOptions extends GlobalOptions {
  readonly olderThan?: number
  readonly upTo?: string
}

/** `dure topic trim`: deletes old events, and lists the consumer groups whose unread events had to be kept. */
export async function trimTopic(
  context: CommandContext,
  name: string,
  { olderThan, upTo, ...options }: TrimTopicOptions,
): Promise<void> {
  if (olderThan === undefined && upTo === undefined)
    refuseArgument('topic trim needs a limit', 'give --older-than or --up-to')
  const { removed, groups } = await withTopics(context, options, 'topic trim', async ({ dure }) => {
    const topic = dure.topic(name)
    return { removed: await topic.trim({ olderThanMs: olderThan, upTo }), groups: await topic.groups() }
  })
  say(context, removed === 0 ? 'no event was removed' : `${events(removed)} removed`)
  for (const { name: group, events: behind } of groups) {
    if (behind > 0)
      say(context, `${group} has not processed the last ${events(behind)}, which are retained for it`)
  }
}

const events = (count: number): string => `${formatCount(count)} event${count === 1 ? '' : 's'}`
