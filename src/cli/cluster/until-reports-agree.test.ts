import { expect, test } from 'vitest'
import type { NodeOverview } from './overview.ts'
import { untilReportsAgree } from './until-reports-agree.ts'

const behind = [{ node: 2, keyspace: 'carts', behind: 10, unit: 'entries', stalled_seconds: 0 }]

/** What the nodes 1 and 2 report as catching up. */
const reports = (...lists: readonly (readonly object[])[]) =>
  lists.map((catching_up, at) => ({
    node: at + 1,
    status: { node_id: at + 1, commit_index: 1, applied_index: 1, members: [], catching_up },
  })) as unknown as NodeOverview[]

/** Returns how often the nodes were observed. The last report is repeated. */
async function countPolls(...sequence: readonly NodeOverview[][]): Promise<number> {
  let polls = 0
  await untilReportsAgree(
    async () => sequence[polls++] ?? sequence.at(-1)!,
    async () => {},
  )
  return polls
}

test('a node that has caught up is observed until the others have learnt it', async () => {
  expect(await countPolls(reports(behind, []), reports(behind, []), reports([], []))).toBe(3)
})

test('the wait ends if the others insist', async () => {
  expect(await countPolls(reports(behind, []))).toBe(15)
})

test.for([
  ['no node is behind', reports([], [])],
  ['the node says that it is behind', reports(behind, behind)],
] as const)('there is no wait if %s', async ([, nodes]) => {
  expect(await countPolls(nodes)).toBe(1)
})
