import type { Settings, SummaryPart } from '../benchmarks/benchmark.ts'
import { addsDuringUpload, BLOB_LOADS, blobMemory, blobWrites } from '../benchmarks/blobs.ts'
import { formatNumber } from '../report/table.ts'
import { definePart, type Part } from './part.ts'

export function blobParts({ mode }: Settings): Record<Extract<SummaryPart, `blob-${string}`>, Part> {
  const { smallMB, largeMB, fileMB } = BLOB_LOADS[mode]
  return {
    'blob-memory': definePart({
      measure: blobMemory,
      rows: [
        {
          load: `Client memory for a blob of ${formatNumber(largeMB)} MB`,
          peer: `a blob of ${smallMB} MB`,
          unit: 'MB',
          target: { ratio: 1.2 },
          figures: (pair) => pair,
        },
      ],
    }),
    'blob-writes': definePart({
      measure: blobWrites,
      rows: [
        {
          load: `Embedded: write a blob of ${formatNumber(fileMB)} MB`,
          peer: 'a synced file copy with SHA-256',
          unit: 'MB/s',
          target: { ratio: 0.3 },
          figures: (pair) => pair,
        },
      ],
    }),
    'blob-cluster': uploadPart('cluster', 'Cluster'),
    'blob-postgres': uploadPart('postgres', 'PostgreSQL'),
  }
}

const uploadPart = (store: 'cluster' | 'postgres', title: string): Part =>
  definePart({
    measure: (settings) => addsDuringUpload(store, settings),
    rows: [
      {
        load: `${title}: p99 of \`queue.add\` during a blob upload`,
        peer: 'idle',
        unit: 'ms',
        target: { ratio: 3 },
        figures: ({ dure, other }) => ({ dure, other }),
      },
      { load: `${title}: that upload`, unit: 'MB/s', figures: ({ uploadRate }) => ({ dure: uploadRate }) },
    ],
  })
