import type { NewEvent } from '../../ports/event-log/event-log.ts'
import { copyHeaders } from '../../ports/event-log/headers.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'

/** Validates and copies the headers of a new event, and warns of forwarded ones that are reserved. */
export function headersToPublish(
  context: BlockContext,
  topic: string,
  given: unknown,
): Pick<NewEvent, 'headers'> {
  return copyHeaders(given, (header) => warnOfReserved(context, topic, header))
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
