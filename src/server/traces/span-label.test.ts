import { expect, test } from 'vitest'
import { messageSpan } from '../../tracing/message-span.ts'
import { readSpans } from './otlp.ts'
import { spanLabel } from './span-label.ts'

test.for([
  ['resize', 'process media (resize)'],
  [undefined, 'process media'],
] as const)('the title of the span of a job named %s is %j', ([jobName, title]) => {
  const { name, attributes = {} } = messageSpan('process', 'media', { id: 'j-7', attempt: 2 }, jobName)
  const sent = {
    name,
    traceId: 'a'.repeat(32),
    spanId: 'b'.repeat(16),
    startTimeUnixNano: '1',
    endTimeUnixNano: '2',
    attributes: Object.entries(attributes).map(([key, value]) => ({
      key,
      value: { stringValue: String(value) },
    })),
  }
  const { spans } = readSpans({ resourceSpans: [{ scopeSpans: [{ spans: [sent] }] }] })
  expect(spanLabel(spans[0]!.span)).toEqual({ title, details: 'j-7 2' })
})
