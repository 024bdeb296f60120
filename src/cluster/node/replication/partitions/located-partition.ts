import type { Partition, PartitionMap } from '../../../../protocols/partitions/partition-map.ts'

/** A partition with the keyspace and the partition map that it belongs to. */
export interface LocatedPartition {
  readonly keyspace: string
  readonly map: PartitionMap
  readonly partition: Partition
}
