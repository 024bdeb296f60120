import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { comparingAgency, methods } from '../../examples/travel/comparison/agency.ts'
import { startHttpProviders } from '../../examples/travel/comparison/http-providers.ts'
import { providers } from '../../examples/travel/comparison/inventory.ts'
import { createSqlProviders } from '../../examples/travel/comparison/sql-providers.ts'
import { ServiceProcess } from '../../examples/travel/service-process.ts'
import { openAt } from '../../examples/travel/store.ts'
import { en } from '../../examples/travel/tour/text-en.ts'
import { tripOf } from '../../examples/travel/trip.ts'
import { testCluster, testPostgres } from '../../src/entries/testing.ts'

const main = join(import.meta.dirname, '../../examples/travel/main.ts')
const runTour = (...flags: string[]) => promisify(execFile)(process.execPath, [main, ...flags])

describe('the tour', () => {
  let stdout = ''
  /** The output of one part, without its line breaks and alignment. */
  const part = (number: number): string => stdout.split(/^\d\. /m)[number]!.replaceAll(/\s+/g, ' ')

  beforeAll(async () => {
    ;({ stdout } = await runTour('--signal', 'SIGTERM', '--language', 'en'))
  }, 600_000)

  test('books each trip as a whole or not at all, whichever process dies', () => {
    const counts = [...stdout.matchAll(/(\w+) now has a booking at (\d) of/g)].map(
      ([, name, count]) => `${name} ${count}`,
    )
    expect(counts.join(', ')).toBe('Alice 3, Bob 3, Carol 0, Dave 3, Erin 3, Grace 3, Heidi 0, Frank 0')
    expect(stdout).toMatch(/pay +[▸…] (running|waiting) .*failed \d+×/)
    expect(stdout).toMatch(/room +↩ undone .*\n +seat +↩ undone .*\n +pay +↩ undone .* the card has no money/)
    expect(part(4)).toContain(en.resumption.why)
    expect(stdout).toMatch(/seat-booked .*erin.* … bank/)
    expect(stdout).toMatch(/not-paid .* ✓ airline\n.*seat-freed .* ✓ hotel\n.*room-freed/)
  })

  test('repairs one dead letter, and keeps the other', () => {
    expect(part(6)).toMatch(/grace-1 1× .* got "2027\.3\.1"/)
    expect(part(6)).toContain('Grace 2027.3.1 replayed it with 2027-03-01')
    expect(part(6)).toContain('Heidi next Friday left it for a person')
    expect(part(6)).toContain(en.errorProcessor.whyKept(1))
  })

  test('follows one trace through four processes', () => {
    const traced = [...stdout.matchAll(/(\w+) +\d+ ms +process /g)].map(([, service]) => service)
    expect(traced).toEqual(['hotel', 'airline', 'bank', 'airline', 'hotel'])
    expect(part(8)).toContain('from 4 processes')
  })

  test('shows that one crash blocks 2PC, cancels TCC and only delays the saga', () => {
    for (const item of Object.values(en.comparison.items))
      expect(part(9)).toContain(`${item} locked reserved booked`)
    expect(part(9)).toContain('Judy saw it as free reserved booked')
    expect(part(9)).toContain("Judy's request was accepted refused refused")
    expect(part(9)).toContain("Ivan's items in the end 0 of 3 0 of 3 3 of 3")
    expect(part(9)).toContain('The room went to Judy nobody Ivan')
    // These are printed only if Judy's answer came after the outage under 2PC, and during it otherwise.
    for (const why of Object.values(en.comparison.why)) expect(part(9)).toContain(why)
  })

  test('draws every conclusion, in lines of at most 100 columns', () => {
    expect(stdout.replaceAll(/\s+/g, ' ')).not.toContain(en.unexpected)
    // The length of a path in a stack trace depends on the checkout.
    expect(stdout.split('\n').filter((line) => line.length > 100 && !line.includes('file:'))).toEqual([])
  })
})

test('an unknown language ends the tour before anything starts', async () => {
  await expect(runTour('--language', 'fr')).rejects.toMatchObject({
    code: 64,
    stdout: '',
    stderr: expect.stringMatching(/^--language must be en or ko; got "fr".*\n$/),
  })
})

test('without a crash, 2PC, TCC and the saga each sell the last items once', async () => {
  await using server = await testPostgres()
  await using sql = await createSqlProviders(server.urls[0]!)
  await using dure = await openAt(server.urls)
  await using http = await startHttpProviders(dure)
  await sql.releaseBank()
  http.releaseBank()
  await tripOf(dure).work()
  const agency = await comparingAgency(dure, server.urls[0]!)
  for (const method of methods) {
    const book = async (id: string): Promise<string> => {
      const body = JSON.stringify({ id, guest: id, card: 'full' })
      return (await agency.request(`/${method}`, { method: 'POST', body })).text()
    }
    expect(await book('first'), method).toBe('booked')
    expect(await book('second'), method).toMatch(/nothing (is )?left/)
    for (const provider of providers) {
      const inventory =
        method === 'two-phase' ? sql.inventoryOf(provider) : http.inventoryOf(provider, method)
      expect(await inventory.read(), method).toEqual({ state: 'sold', tripId: 'first' })
    }
  }
})

test('a service whose parent has ended exits without waiting for its store', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const args = ['hotel', '--connect', cluster.addresses[0]!]
  const service = fork(join(dirname(main), 'service.ts'), args, { silent: true })
  onTestFinished(() => void service.kill('SIGKILL'))
  const [stderr, exit] = [text(service.stderr!), once(service, 'exit')]
  await once(service, 'message')
  await cluster.pause(1)
  service.disconnect()
  expect(await exit).toEqual([0, null])
  expect(await stderr).not.toContain('cannot release')
})

test('trips stay whole while every process is killed under load', { timeout: 600_000 }, async () => {
  await using cluster = await testCluster({ nodes: 1 })
  await using stack = new AsyncDisposableStack()
  const services = ['agency', 'hotel', 'airline', 'bank'].map((name) =>
    stack.use(new ServiceProcess(name, cluster.addresses)),
  )
  await Promise.all(services.map((service) => service.start()))
  await using dure = await openAt(cluster.addresses)
  const trip = tripOf(dure)
  const runs = []
  const paying: string[] = []
  for (let round = 0; round < Number(process.env.DURE_KILL_ROUNDS ?? 4); round++) {
    for (let i = 0; i < 12; i++) {
      const [guest, card] = [`guest-${round}-${i}`, i % 3 === 0 ? 'empty' : 'full']
      if (card === 'full') paying.push(guest)
      runs.push(await trip.start({ id: guest, guest, card }, { id: guest, timeoutMs: 60_000 }))
    }
    await sleep(20)
    const victim = services[round % services.length]!
    await victim.end('SIGKILL')
    await victim.start()
  }
  const outcomes = await Promise.all(runs.map((run) => run.result().catch((error) => error.message)))
  expect(outcomes.filter((outcome) => !outcome.includes('the card has no money'))).toEqual(
    paying.map((guest) => `a room for ${guest}, a seat for ${guest}`),
  )
  for (const service of services.slice(1)) expect(await service.guests()).toEqual(paying.toSorted())
})
