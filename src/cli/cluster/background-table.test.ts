import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { BackgroundWork } from '../../cluster/wire/node-status.ts'
import { keyspaceInState } from '../../cluster/wire/testing/keyspace-in-state.ts'
import { nodeInState } from '../../cluster/wire/testing/node-in-state.ts'
import { renderTable } from '../../terminal/table.ts'
import { backgroundColumns, backgroundRows } from './background-table.ts'

const node = (node_id: number, work: Record<string, BackgroundWork | undefined>) =>
  nodeInState({
    node_id,
    keyspaces: Object.entries(work).map(([name, background]) =>
      keyspaceInState(name, 'healthy', background && { background }),
    ),
  })

test('idle nodes add no rows', () => {
  expect(backgroundRows([node(1, { carts: undefined }), node(2, {})])).toEqual([])
  expect(backgroundRows([])).toEqual([])
})

test('the table shows a rebalance once, and the work of each node, as in the manual', () => {
  const features = { rebalance: { done: 42, total: 100, unit: 'steps' } } as const
  const rows = backgroundRows([
    node(1, {
      carts: { hints: 12_400, handoff_percent: 65 },
      features,
      orders: { rebalance: { done: 2, total: 3, unit: 'replicas' } },
      visits: { rebalance: { done: 5, total: 8, unit: 'partitions' } },
    }),
    node(2, { carts: { hints: 35_100, repair_percent: 0 }, features }),
  ])
  const manual = readFileSync(new URL('../../../docs/operating/monitoring.md', import.meta.url), 'utf8')
  expect(renderTable(backgroundColumns, rows, (_, text) => text)).toBe(
    /KEYSPACE {2}TASK[^`]+/.exec(manual)![0],
  )
})
