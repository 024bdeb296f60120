import { expect, test } from 'vitest'
import { logIndex, nodeId } from '../../../../foundation/ids.ts'
import { ChecksumVerdicts } from './checksum-verdicts.ts'

/** Reports the given checksums, and returns the resulting verdicts in the order in which they were delivered. */
function reportChecksum(
  voters: number,
  ...reports: readonly [node: number, index: number, sum: number][]
): string[] {
  const verdicts = new ChecksumVerdicts(() => Array.from({ length: voters }, (_, i) => nodeId(i + 1)))
  const told: string[] = []
  for (const [node, index, sum] of reports) {
    verdicts.report({ node: nodeId(node), index: logIndex(index), sum }, (verdict) => {
      told.push(`${node} at ${index}: ${verdict}`)
    })
  }
  return told
}

test('most voters are right, and the others hear it whenever they report', () => {
  expect(reportChecksum(3, [1, 5, 77], [2, 5, 88], [3, 5, 77])).toEqual([
    '1 at 5: same',
    '2 at 5: different',
    '3 at 5: same',
  ])
  expect(reportChecksum(3, [1, 5, 77], [2, 5, 77], [3, 5, 88])).toEqual([
    '1 at 5: same',
    '2 at 5: same',
    '3 at 5: different',
  ])
})

test('nobody is judged before a majority has reported the same', () => {
  expect(reportChecksum(5, [1, 5, 77], [2, 5, 77], [3, 5, 88])).toEqual([])
})

test('two that differ are told that nothing says who is right', () => {
  expect(reportChecksum(2, [1, 5, 77], [2, 5, 88])).toEqual(['1 at 5: undecided', '2 at 5: undecided'])
})

test('those that differ while the others do not report are told at the next place', () => {
  expect(reportChecksum(3, [1, 5, 77], [2, 5, 88], [1, 6, 77])).toEqual([
    '1 at 5: undecided',
    '2 at 5: undecided',
  ])
  expect(reportChecksum(5, [1, 5, 77], [2, 5, 77], [1, 6, 77])).toEqual([])
})

test('a learner is judged, and does not judge', () => {
  expect(reportChecksum(3, [4, 5, 88], [5, 5, 88], [1, 5, 77], [2, 5, 77])).toEqual([
    '4 at 5: different',
    '5 at 5: different',
    '1 at 5: same',
    '2 at 5: same',
  ])
})

test('reports of different places are never held against each other', () => {
  expect(reportChecksum(3, [1, 5, 77], [2, 6, 88], [3, 5, 77], [3, 6, 88])).toEqual([
    '2 at 6: same',
    '3 at 6: same',
  ])
})
