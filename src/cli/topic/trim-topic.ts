import { eventStoreOf } from '../../blocks/topic/admin.ts'
import { counted } from '../../foundation/text/counted.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type CommandContext, say } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

interface TrimTopicOptions extends GlobalOptions {
  readonly olderThan?: number
  readonly upTo?: string
  readonly yes?: boolean
}

/** `dure topic trim`: deletes old events, and lists the consumer groups whose unread events had to be kept. */
export async function trimTopic(
  context: CommandContext,
  name: string,
  { olderThan, upTo, yes, ...options }: TrimTopicOptions,
): Promise<void> {
  if (olderThan === undefined && upTo === undefined)
    refuseArgument('topic trim needs a limit', 'give --older-than or --up-to')
  const { removed, groups, eventStore } = await withTopics(
    context,
    options,
    'topic trim',
    async ({ dure, store }) => {
      const topic = dure.topic(name)
      const eventStore = await eventStoreOf(store, name)
      const effect =
        eventStore === undefined
          ? `permanently deletes old events of the topic ${name}`
          : `permanently deletes events from which the projections of the event store ${name} are rebuilt`
      await confirmRemoval(context, { name, effect, yes })
      const source = eventStore ? dure.eventStore(name, { initial: null, evolve: () => null }) : topic
      return {
        removed: await inSteps(source.trim(withoutUndefined({ olderThanMs: olderThan, upTo }))),
        groups: await topic.groups(),
        eventStore,
      }
    },
  )
  say(context, removed === 0 ? 'no event was removed' : `${counted(removed, 'event')} removed`)
  if (removed > 0 && eventStore?.hasProjection === false)
    say(context, `a projection that is added to the event store ${name} will lack them`)
  for (const { name: group, events: behind } of groups) {
    if (behind > 0)
      say(
        context,
        `${group} has not processed the last ${counted(behind, 'event')}, which are retained for it`,
      )
  }
}
