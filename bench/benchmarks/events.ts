import { join } from 'node:path'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import type { EventTarget } from '../contenders/event-peer.ts'
import { findKafka, KafkaServer } from '../contenders/kafka/kafka-server.ts'
import type { RateResult } from '../load/load.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { LENGTHS, medians } from './rates.ts'

const WARM_UP_MS = 2_000
const RATES = [1_000, 20_000]
const NO_KAFKA =
  'Kafka was not found, so it is left out: unpack a Kafka 4 release, set KAFKA_HOME to its directory, and put Java 17 or later in the PATH.'

interface Measured {
  readonly rate: number
  readonly store: string
  readonly result: RateResult
}

/** Compares Dure's events, embedded and on three nodes, with one Kafka broker. Only one is under load at a time. */
export async function events(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const generators = await startAll(settings, cleanup)
  const length = LENGTHS[settings.mode]
  const measureMs = (settings.seconds ?? length.seconds) * 1_000
  const found: Measured[] = []
  for (const rate of RATES) {
    const collected = new Map<string, RateResult[]>([...generators.keys()].map((store) => [store, []]))
    for (let round = 1; round <= (settings.rounds ?? length.rounds); round++) {
      for (const [store, generator] of generators) {
        const result = await generator.publish({ perSecond: rate, warmUpMs: WARM_UP_MS, measureMs })
        collected.get(store)!.push(result)
        settings.progress(
          `${formatNumber(rate)} events/s, round ${round}, ${store}: ${formatNumber(result.perSecond)}/s, p99 ${formatNumber(result.p99Ms)} ms`,
        )
      }
    }
    for (const [store, results] of collected) found.push({ rate, store, result: medians(results) })
  }
  return { benchmark: 'events', data: found, text: format(found) }
}

async function startAll(
  settings: Settings,
  cleanup: AsyncDisposableStack,
): Promise<ReadonlyMap<string, LoadGenerator>> {
  const generators = new Map<string, LoadGenerator>()
  const add = async (name: string, pids: readonly number[], target: EventTarget): Promise<void> => {
    generators.set(name, cleanup.use(await LoadGenerator.startEvents({ name, pids }, target)))
  }
  const directory = join(settings.directory, 'one-directory')
  await add('dure, embedded', [], { store: 'dure', options: { directory } })
  const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
  cleanup.defer(() => cluster.stop())
  await cluster.start()
  await add('dure, three nodes', cluster.pids, {
    store: 'dure',
    options: { connect: cluster.target.addresses },
  })
  // With `--only`, Kafka is left out.
  const kafka = settings.contenders.length > 1 ? findKafka() : undefined
  if (kafka !== undefined) {
    const server = await KafkaServer.start(kafka, join(settings.directory, 'kafka'))
    cleanup.defer(() => server.stop())
    await add('kafka, one broker', server.pids, { store: 'kafka', port: server.port })
  } else if (settings.contenders.length > 1) settings.progress(NO_KAFKA)
  return generators
}

const format = (found: readonly Measured[]): string =>
  formatTable(
    [
      { title: 'published per second', align: 'right' },
      { title: 'store', align: 'left' },
      { title: 'handled per second', align: 'right' },
      { title: 'p50 ms', align: 'right' },
      { title: 'p99 ms', align: 'right' },
      { title: 'client cores', align: 'right' },
      { title: 'server cores', align: 'right' },
    ],
    found.map(({ rate, store, result }) => [
      formatNumber(rate),
      store,
      formatNumber(result.perSecond),
      formatNumber(result.p50Ms),
      formatNumber(result.p99Ms),
      result.clientCores.toFixed(2),
      result.serverCores?.toFixed(2) ?? '–',
    ]),
  )
