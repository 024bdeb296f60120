import { describe, test } from 'vitest'
import { logCases } from './conformance-cases.ts'
import { ReferenceEventLog } from './reference-event-log.ts'

describe.each([1, 3])('the reference log with %i partitions', (partitions) => {
  test.each(logCases.map((each) => [each.name, each] as const))('%s', (_, { run }) =>
    run(new ReferenceEventLog({ partitions }), 'orders'),
  )
})
