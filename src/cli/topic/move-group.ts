import { InvalidArgumentError } from 'commander'
import type { Topic } from '../../blocks/topic/topic.ts'
import { counted } from '../../foundation/text/counted.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

type MoveOptions = Parameters<Topic<unknown>['move']>[1]

/** A time must have its zone, because the operator's machine may be in another one than the services. */
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/

export function moveTarget(text: string): MoveOptions['to'] {
  if (text === 'start' || text === 'end' || text === 'retained' || text === 'same') return text
  if (TIME.test(text) && Date.parse(text) >= 0) return Date.parse(text)
  throw new InvalidArgumentError('use start, end, retained, same, or a time such as 2026-03-01T09:00Z')
}

/** Implements `dure topic move`. */
export async function moveGroup(
  context: CommandContext,
  topic: string,
  group: string,
  { to, dryRun, ...options }: GlobalOptions & Pick<MoveOptions, 'to' | 'dryRun'>,
): Promise<void> {
  const move = await withTopics(context, options, 'topic move', ({ dure }) =>
    dure.topic(topic).move(group, { to, dryRun, timeoutMs: options.timeoutMs }),
  )
  if (options.json) return writeJson(context, move)
  const { cursor, lagBefore, lagAfter, expired } = move
  const verb = dryRun ? 'would continue' : 'continues'
  say(
    context,
    `${group} ${verb} at ${cursor}, with ${counted(lagAfter, 'event')} to handle instead of ${lagBefore}`,
  )
  if (expired > 0) say(context, `up to ${counted(expired, 'event')} expired before it handled them`)
}
