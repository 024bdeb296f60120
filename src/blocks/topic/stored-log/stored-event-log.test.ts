import { test } from 'vitest'
import { logCases } from '../../../ports/event-log/testing/conformance-cases.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { StoredEventLog } from './stored-event-log.ts'

test.each(logCases.map((each) => [each.name, each] as const))('%s', (_, { run }) =>
  run(new StoredEventLog(new ReferenceStore(new ReferenceModel())), 'orders'),
)
