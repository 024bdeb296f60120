import type { NewEvent } from '../../ports/event-log/event-log.ts'
import { copyHeaders } from '../../ports/event-log/headers.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'

/** Validates and copies the headers of a new event, and warns of forwarded ones that cannot be published as they were. */
export function headersToPublish(
  context: BlockContext,
  topic: string,
  given: unknown,
): Pick<NewEvent, 'headers'> {
  const field = copyHeaders(given, (header) => warnOfReserved(context, topic, header))
  for (const header in field.headers)
    if (field.headers[header]!.includes('\ufffd')) warnOfLostBytes(context, topic, header)
  return field
}

function warnOfReserved(context: BlockContext, topic: string, header: string): void {
  // Every traced record has this header, and an event that its handler publishes continues the trace anyway.
  if (header === 'traceparent') return
  const where = `topic ${topic}`
  logOf(context).warnOnce(
    { event: 'header-reserved', where },
    `${where}: the header ${header} is left out, because Dure sets it itself: to pass its value on, use another name`,
    `reserved header ${topic}`,
  )
}

/** Another producer's binary header is read as text, so forwarding it cannot restore its bytes. */
function warnOfLostBytes(context: BlockContext, topic: string, header: string): void {
  const where = `topic ${topic}`
  logOf(context).warnOnce(
    { event: 'header-not-utf8', where },
    `${where}: the header ${header} contains U+FFFD, so it was probably read from bytes that are not UTF-8, and is published without them: leave it out, or have its producer encode it as text`,
    `binary header ${topic}`,
  )
}
