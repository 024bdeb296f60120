import { type CommandContext, say } from '../command-context.ts'

/** Says which partitions of a topic the printed counts omit, if there are any. */
export function sayOmitted(
  context: CommandContext,
  topic: string,
  partitions: readonly number[] | undefined,
): void {
  if (partitions === undefined) return
  say(
    context,
    `the counts of ${topic} omit the partitions without a leader or enough replicas: ${partitions.join(', ')}`,
  )
}
