import { expect, test } from 'vitest'
import { groupId, nodeId } from '../../foundation/ids.ts'
import type { PartitionMap } from './partition-map.ts'
import { placePartitions } from './place-partitions.ts'
import { applyPlannedSplits, withSplitsAsPlans } from './planned-splits.ts'
import { splitPartition } from './split-partition.ts'

const wish = { split: 'ring', partitions: 2 } as const
const split = (stored: PartitionMap, partition: number, lastId: number) =>
  withSplitsAsPlans(stored, splitPartition(applyPlannedSplits(stored), { partition }, groupId(lastId)))
const idsOf = ({ partitions, planned = [] }: PartitionMap) =>
  [partitions, planned].map((all) => all.map(({ id }) => id).join())
const both = split(split(placePartitions(wish, [nodeId(1)], []), 1, 2), 2, 4)

test('partitions serve until their own plan is carried out', () => {
  expect(idsOf(both)).toEqual(['1,2', '3,4,5,6'])
  expect(idsOf(applyPlannedSplits(both, groupId(2)))).toEqual(['1,5,6', '3,4'])
})

test('a successor that is split before it serves ends only its own plan', () => {
  expect(idsOf(split(both, 4, 6))).toEqual(['3,7,8,2', '5,6'])
})

test('a new keyspace takes no id that is planned', () => {
  expect(idsOf(placePartitions(wish, [nodeId(1)], [both]))).toEqual(['7,8', ''])
})
