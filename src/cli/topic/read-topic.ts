import { rangeToRead } from '../../blocks/topic/admin.ts'
import { isInExternalLog } from '../../blocks/topic/inspect.ts'
import type { LogEvent } from '../../ports/event-log/event-log.ts'
import { checkTopicName } from '../../ports/event-log/limits.ts'
import { after, later, positionToText } from '../../ports/event-log/position.ts'
import { readRetained } from '../../ports/event-log/read-retained.ts'
import { printable } from '../../terminal/style.ts'
import { jsonLine, showValue } from '../../terminal/value.ts'
import { type CommandContext, say, writeData } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'

export interface ReadTopicOptions extends GlobalOptions {
  readonly from: string
  readonly follow?: boolean
  readonly limit?: number
}

/** `dure topic read`: prints events as they were published, without moving any consumer group's offset. */
export async function readTopic(
  context: CommandContext,
  topic: string,
  options: ReadTopicOptions,
): Promise<void> {
  checkTopicName(topic)
  const { limit = Number.POSITIVE_INFINITY, follow = false } = options
  const signal = context.shell.interrupted
  await withTopics(context, options, 'topic read', async ({ store, log }) => {
    if (
      options.kafka === undefined &&
      (await isInExternalLog(store, log, topic, { timeoutMs: options.timeoutMs }))
    )
      say(context, `the events of ${topic} are in Kafka: pass --kafka to read them`)
    const { start, end } = await rangeToRead(log, topic, options.from)
    let next = start
    let count = 0
    const range = { from: next, isSavedCursor: options.from !== 'start', to: follow ? undefined : end }
    for await (const batch of readRetained(log, topic, { ...range, end, signal })) {
      next = later(next, batch.start)
      for (const event of batch.events) {
        next = after(next, event)
        await writeData(context, lineOf(event, positionToText(next), options))
        if (++count >= limit) return
      }
    }
    if (count === 0 && !options.json) say(context, `no events in ${topic} after that position`)
  })
}

function lineOf(event: LogEvent, cursor: string, { json }: ReadTopicOptions): string {
  const { id, key, timeMs, data, headers } = event
  const publishedAt = new Date(timeMs).toISOString()
  if (json) return jsonLine({ id, key, publishedAt, cursor, ...(headers && { headers }) }, data)
  const own = key === id ? '' : `  ${printable(key)}`
  return `${publishedAt}  ${cursor}${own}  ${printable(showValue(data).text)}\n`
}
