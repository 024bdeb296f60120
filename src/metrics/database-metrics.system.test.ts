import { expect, test } from 'vitest'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { DatabaseReporter } from '../sql/replicas/database-report.ts'
import { databaseMetrics } from './database-metrics.ts'
import { renderPrometheus } from './prometheus.ts'

test('reads of all processes are added up, and replicas report their lag', async () => {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const store = new ReferenceStore(model)
  const counts = { failed: 0, tooOld: 0 }
  for (const reads of [3, 4]) {
    new DatabaseReporter({ store, runtime: nodeTime }).report('db1/shop', [
      { name: 'db1/shop', role: 'primary', reads: 1, ...counts },
      { name: 'db2/shop', role: 'replica', reads, lagMs: 42_000, leftOut: 'behind', ...counts },
    ])
  }
  const lines = async () => {
    const text = renderPrometheus(await databaseMetrics({ store, runtime: nodeTime }, {}))
    return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  }
  await expect
    .poll(lines)
    .toEqual([
      'dure_database_reads{database="db1/shop",server="db1/shop"} 2',
      'dure_database_reads{database="db1/shop",server="db2/shop"} 7',
      'dure_database_behind_seconds{database="db1/shop",server="db2/shop"} 42',
      'dure_database_left_out{database="db1/shop",server="db2/shop"} 1',
    ])
  await store.close()
})
