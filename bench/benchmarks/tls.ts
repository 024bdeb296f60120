import { join } from 'node:path'
import { createCertificates } from '../../src/cli/certificates/create-certificates.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { formatComparison } from '../report/comparison.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { compareSpeed } from './speed.ts'

const PLAIN = 'without TLS'
const SEALED = 'with TLS'
const NAMES = { put: 'write', get: 'strong read' } as const

/** Runs the calls of `speed` on two Dure clusters, one of which uses TLS between nodes and to clients. */
export async function tls(settings: Settings): Promise<Report> {
  const certificates = join(settings.directory, 'certificates')
  await createCertificates({ directory: certificates, nodes: 3, hosts: [], days: 1 })
  const clusters = new Map([
    [PLAIN, new DureContender({ directory: join(settings.directory, 'plain') })],
    [SEALED, new DureContender({ directory: join(settings.directory, 'sealed'), certificates })],
  ])
  const comparisons = await compareSpeed(clusters, settings)
  const ratios = comparisons.map(({ operation, inFlight, results }) => [
    NAMES[operation],
    formatNumber(inFlight),
    `${formatNumber(results[SEALED]!.operationsPerSecond / results[PLAIN]!.operationsPerSecond)} ×`,
  ])
  const table = formatTable(
    [
      { title: 'call', align: 'left' },
      { title: 'in flight', align: 'right' },
      { title: 'throughput with TLS', align: 'right' },
    ],
    ratios,
  )
  return { benchmark: 'tls', data: comparisons, text: `${formatComparison(comparisons)}\n\n${table}` }
}
