import { type Dure, sendTraces } from 'dure'
import { testCluster, testPostgres } from 'dure/testing'
import { runDure } from '../run-dure.ts'
import { ServiceProcess } from '../service-process.ts'
import { openAt, selectStore } from '../store.ts'
import { quote, say } from '../terminal.ts'
import { collectTraces, type TraceCollector } from '../trace-collector.ts'
import type { Trip } from '../trip.ts'
import type { Options } from './options.ts'

/** The running system on which the saga and event lessons book their trips. */
export interface Stage extends Options, AsyncDisposable {
  readonly dure: Dure
  readonly traces: TraceCollector
  readonly hotel: ServiceProcess
  readonly airline: ServiceProcess
  readonly bank: ServiceProcess
  readonly agency: ServiceProcess
  /** Prints a `dure` command and its output. */
  readonly showCommand: (...words: string[]) => Promise<void>
  /** Prints how many services have a booking for the guest, and the conclusion if that is the expected number. */
  readonly conclude: (guest: string, expected: number, conclusion: string) => Promise<void>
}

/** Each guest of the tour makes one trip. An application generates an id for each booking form. */
export const tripFor = (guest: string, card = 'full'): Trip => ({ id: `${guest}-1`, guest, card })

export const capitalize = (guest: string): string => guest.charAt(0).toUpperCase() + guest.slice(1)

export async function startStage(options: Options): Promise<Stage> {
  await using stack = new AsyncDisposableStack()
  const store = stack.use(options.postgres ? await testPostgres() : await testCluster({ nodes: 1 }))
  const connect = 'urls' in store ? store.urls : store.addresses
  const traces = stack.use(await collectTraces())
  sendTraces({ service: 'guest', url: traces.url })
  const processOf = (name: string): ServiceProcess => stack.use(new ServiceProcess(name, connect, traces.url))
  const services = { hotel: processOf('hotel'), airline: processOf('airline'), bank: processOf('bank') }
  const agency = processOf('agency')
  await Promise.all([...Object.values(services), agency].map((service) => service.start()))
  const dure = stack.use(await openAt(connect, { tracing: true }))

  const resources = stack.move()
  return {
    ...options,
    ...services,
    agency,
    dure,
    traces,
    async showCommand(...words) {
      const { flags, env } = selectStore(connect)
      const output = await runDure([...words, ...flags], env)
      quote(output, `npx dure ${words.join(' ')}`)
    },
    async conclude(guest, expected, conclusion) {
      const guests = await Promise.all(Object.values(services).map((service) => service.guests()))
      const count = guests.filter((each) => each.includes(guest)).length
      const { booked, unexpected } = options.text
      say(`${booked(capitalize(guest), count)} ${count === expected ? conclusion : unexpected}`)
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  }
}
