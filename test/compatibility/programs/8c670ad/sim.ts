/** A journal on one machine and its clients, on virtual time: what is acknowledged is kept, whatever goes wrong. */
import {
  type Clock,
  type ClockFaults,
  type Disk,
  type DiskCallback,
  DiskError,
  type DiskFaults,
  type DiskFile,
  type Endpoint,
  endpoint,
  type FaultPlan,
  type Network,
  type NetworkFaults,
  noFaults,
  type ProcessFaults,
  type ProcessOptions,
  type Random,
  type Runtime,
  type SendOutcome,
  type SimulatedProcess,
  type SimulatedRun,
  type SimulatedService,
  type SimulatedWorld,
  type SimulateOptions,
  Simulation,
  SimulationError,
  type SimulationOptions,
  type Span,
  simulate,
  type Timer,
} from 'dure/sim'

const RECORD_BYTES = 8
const RETRY_MS = 200

/** Appends each number that it is sent, once, and sends it back when it is on the disk. */
class Journal {
  readonly #runtime: Runtime
  readonly #disk: Disk
  readonly #save: 'write' | 'writeSynced'
  readonly #entries: number[] = []
  #file: DiskFile | undefined

  constructor(runtime: Runtime, save: 'write' | 'writeSynced') {
    this.#runtime = runtime
    this.#disk = runtime.disk
    this.#save = save
    runtime.network.onMessage((from, message) => this.#append(from, message))
    this.#disk.lock(
      this.#orAbort(() =>
        this.#disk.makeDirectory(
          'journal',
          this.#orAbort(() => this.#open()),
        ),
      ),
    )
  }

  get entries(): readonly number[] {
    return this.#entries
  }

  #open(): void {
    const opened: DiskCallback<DiskFile> = this.#orAbort((file) =>
      this.#disk.syncDirectory(
        'journal',
        this.#orAbort(() =>
          file.read(
            0,
            file.sizeBytes,
            this.#orAbort((bytes) => {
              const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
              for (let at = 0; at + RECORD_BYTES <= bytes.length; at += RECORD_BYTES)
                this.#entries.push(view.getFloat64(at))
              this.#file = file
            }),
          ),
        ),
      ),
    )
    this.#disk.open('journal/entries', { create: true }, opened)
  }

  #append(from: Endpoint, message: Uint8Array): void {
    if (this.#file === undefined) return
    const entry = new DataView(message.buffer, message.byteOffset).getFloat64(0)
    const answer = (): SendOutcome => this.#runtime.network.send(from, message)
    if (this.#entries.includes(entry)) {
      // It may be on its way to the disk still: only what is synced by now is answered.
      this.#file.sync(this.#orAbort(answer))
      return
    }
    const at = this.#entries.length * RECORD_BYTES
    this.#entries.push(entry)
    this.#file[this.#save](at, message, this.#save === 'write' ? answer : this.#orAbort(answer))
  }

  #orAbort<Value>(go: (value: Value) => void): DiskCallback<Value> {
    return (error, value) => {
      if (error === undefined) go(value)
      else this.#runtime.abort(error)
    }
  }
}

class JournalClient {
  readonly #clock: Clock
  readonly #network: Network
  readonly #random: Random
  readonly #runtime: Runtime
  readonly #waiting = new Map<number, () => void>()
  #journal: Endpoint

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#clock = runtime.clock
    this.#random = runtime.random
    this.#network = runtime.network
    this.#journal = this.#network.connect('node/1')
    this.#network.onDisconnect(() => {
      this.#journal = this.#network.connect('node/1')
    })
    this.#network.onMessage((_, message) => {
      this.#waiting.get(new DataView(message.buffer, message.byteOffset).getFloat64(0))?.()
    })
  }

  /** Settles once it was acknowledged, with the milliseconds that it took. */
  write(): Promise<{ readonly entry: number; readonly tookMs: number }> {
    const entry = this.#random.id()
    const message = new Uint8Array(RECORD_BYTES)
    new DataView(message.buffer).setFloat64(0, entry)
    const beganMs = this.#clock.monotonicMs()
    return new Promise((resolve) => {
      let timer: Timer
      const ask = (): void => {
        this.#network.send(this.#journal, message.slice())
        timer = this.#runtime.timer(RETRY_MS + this.#random.integer(0, 50), ask)
      }
      this.#waiting.set(entry, () => {
        timer.cancel()
        this.#waiting.delete(entry)
        resolve({ entry, tookMs: this.#clock.monotonicMs() - beganMs })
      })
      this.#runtime.soon(ask)
    })
  }
}

async function writeThroughFaults(world: SimulatedWorld, save: 'write' | 'writeSynced'): Promise<void> {
  const member: ProcessOptions = { nodeId: 1, promises: false }
  const journal: SimulatedService<Journal> = world.spawn(
    'journal',
    (runtime) => new Journal(runtime, save),
    member,
  )
  const { service: client } = world.spawn('client', (runtime) => new JournalClient(runtime))
  const acknowledged: number[] = []
  while (world.nowMs < 4_000) {
    const { entry, tookMs } = await client.write()
    if (tookMs < 0) throw new Error('a monotonic clock went back')
    acknowledged.push(entry)
    await world.sleep(world.random.integer(1, 40))
  }
  world.note('all is written')
  await world.faultsOver()
  await world.until(() => journal.process.isRunning && journal.service.entries.length > 0, {
    withinMs: 5_000,
  })
  const kept = new Set(journal.service.entries)
  const lost = acknowledged.filter((entry) => !kept.has(entry))
  if (lost.length > 0) throw new RangeError(`${lost.length} entries were acknowledged and lost`)
}

const delayMs: Span = { min: 1, max: 5 }
const calm = noFaults()
const network: NetworkFaults = { ...calm.network, delayMs, lossProbability: 0.05, duplicateProbability: 0.05 }
const disk: DiskFaults = { ...calm.disk, loseUnsynced: true, tear: false, syncLatencyMs: { min: 1, max: 30 } }
const crashes: ProcessFaults = {
  ...calm.process,
  crashEveryMs: 400,
  downForMs: { min: 10, max: 50 },
  disturbedMax: 1,
}
const clock: ClockFaults = { offsetMsMax: 60_000, driftPpmMax: 200, jumpEveryMs: 1_000, jumpMsMax: 5_000 }
const faults: FaultPlan = { network, disk, process: crashes, clock }

const options: SimulateOptions = {
  seeds: 3,
  durationMs: 5_000,
  limitMs: 60_000,
  faults,
  describeMessage: (message) => `entry of ${message.length} bytes`,
  replay: (seed) => `sim.ts --seed ${seed}`,
}
const runs: readonly SimulatedRun[] = await simulate(options, (world) =>
  writeThroughFaults(world, 'writeSynced'),
)
for (const { seed, virtualMs, eventCount } of runs)
  console.log(`seed ${seed} passed:`, virtualMs >= 5_000, eventCount > 100)
const [again] = await simulate({ ...options, seed: 2 }, (world) => writeThroughFaults(world, 'writeSynced'))
console.log('the same seed, the same run:', again?.traceHash === runs[1]?.traceHash)

try {
  await simulate({ ...options, seeds: 50 }, (world) => writeThroughFaults(world, 'write'))
  console.log('nothing was lost without a sync')
} catch (error) {
  if (!(error instanceof SimulationError)) throw error
  const { seed, virtualTimeMs, picture, replay, cause } = error
  console.log('found:', cause instanceof RangeError, replay === `sim.ts --seed ${seed}`, virtualTimeMs > 0)
  console.log(
    'its picture has the crash and our note:',
    /crash/.test(picture),
    /all is written/.test(picture),
  )
}
for (const set of ['none', 'swarm'] as const) {
  const [{ seed } = { seed: 0 }] = await simulate({ seeds: [7], faults: set }, async (world) => {
    world.afterEvent(() => {
      if (world.seed !== 7) throw new Error('another seed')
    })
    await world.sleep(10)
  })
  console.log(`faults: ${set}, seed ${seed}`)
}

// The world below, with callbacks alone.
const simulation: SimulationOptions = { seed: 1, faults: noFaults(), pictureEvents: 10 }
const world = new Simulation(simulation)
const echo: SimulatedProcess = world.spawn('echo', { nodeId: 1 })
echo.start(({ network }) => network.onMessage((from, message) => network.send(from, message)))
const answers: string[] = []
const caller = world.spawn('caller', { nodeId: 2 })
caller.start((runtime) => {
  const { network } = runtime
  network.setPeers(new Map([[1, ['node/1']]]))
  network.onMessage((from, message) => answers.push(`${from}: ${message.length} bytes`))
  const ask = (): void => {
    if (network.isReachable(endpoint(1))) network.send(endpoint(1), Uint8Array.of(1, 2, 3))
    runtime.timer(100, ask)
  }
  ask()
})
console.log(
  'answered:',
  world.runUntil(() => answers.length > 0, { withinMs: 5_000 }),
  answers[0],
)
world.network.partition([[echo], [caller]])
const before = answers.length
world.run({ untilMs: world.nowMs + 2_000 })
console.log('cut off:', answers.length <= before + 1, world.network.isCut(echo, caller))
world.network.heal()
echo.crash()
echo.restart()
const healed = answers.length
console.log(
  'mended:',
  world.runUntil(() => answers.length > healed, { withinMs: 5_000 }),
  echo.incarnations,
)

const explain = (error: DiskError): string => {
  switch (error.reason) {
    case 'missing':
      return `${error.path} is not there`
    case 'full':
    case 'read-only':
      return 'make room'
    default:
      return error.message
  }
}
const reader = world.spawn('reader')
reader.start((runtime) => {
  const { disk } = runtime
  disk.open('letters', { create: false }, (missing) => {
    if (missing instanceof DiskError) console.log('disk:', explain(missing))
    disk.open('draft', { create: true }, (_, file) => {
      file.writeSynced(0, Uint8Array.of(1, 2, 3), () => {
        file.truncate(2, () => {
          file.close(() => {
            disk.rename('draft', 'letters', () => {
              disk.list('', (_, names) => {
                console.log('files:', names.join(), runtime.clock.wallMs() > 0)
                disk.remove('letters', () => runtime.abort(new Error('enough')))
              })
            })
          })
        })
      })
    })
  })
})
world.onAbort(({ name }, reason) => console.log(`${name} ended itself:`, reason.message))
world.run({ untilMs: world.nowMs + 1_000 })
console.log('it stands still:', reader.isRunning, reader.abortReason?.message)

// Faults by hand, at their time.
world.after(100, () => caller.pause())
world.after(600, () => caller.resume())
world.run({ untilMs: world.nowMs + 200 })
console.log('paused:', caller.isPaused)
world.network.isolate(echo)
world.run({ untilMs: world.nowMs + 1_000 })
world.network.heal()
console.log(
  'goes on:',
  caller.isPaused,
  world.faults.process.crashEveryMs,
  world.failure(new Error('seen')).seed,
)
