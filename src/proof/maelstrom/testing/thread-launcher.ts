import type { Runtime } from '../../../runtime/runtime.ts'
import type { SimulatedProcess } from '../../../runtime/simulated/simulated-process.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { LaunchedNode, NodeEvents, NodeLauncher } from '../run/node-launcher.ts'
import { type Program, ProgramNode } from './program-node.ts'

/** A node program that runs in this thread. It receives lines and writes lines. */
export type ThreadProgram = (
  runtime: Runtime,
  write: (line: string) => void,
  name: string,
) => { receive(line: string): void }

/** Runs nodes as simulated processes. Their clocks stop while they are paused, and their disks survive a kill. */
export class ThreadLauncher implements NodeLauncher {
  readonly #world: Simulation
  readonly #program: ThreadProgram
  readonly #processes = new Map<string, SimulatedProcess>()

  constructor(world: Simulation, program: ThreadProgram) {
    this.#world = world
    this.#program = program
  }

  start(node: string, hears: NodeEvents): LaunchedNode {
    const process = this.#processes.getOrInsertComputed(node, () => this.#world.spawn(node))
    const program = (runtime: Runtime, write: (line: string) => void) => this.#program(runtime, write, node)
    return new ThreadNode(process, program, hears)
  }
}

export const programOf =
  (program: Program, isWrong = false) =>
  (runtime: Runtime, write: (line: string) => void): ProgramNode => {
    const { random } = runtime
    const node = new ProgramNode({ random, timer: (delayMs, fire) => runtime.timer(delayMs, fire), write })
    program(node, isWrong)
    return node
  }

class ThreadNode implements LaunchedNode {
  readonly #process: SimulatedProcess
  readonly #hears: NodeEvents
  #runtime: Runtime | undefined
  #receive: (line: string) => void = () => {}

  constructor(
    process: SimulatedProcess,
    program: (runtime: Runtime, write: (line: string) => void) => { receive(line: string): void },
    hears: NodeEvents,
  ) {
    this.#process = process
    this.#hears = hears
    process.startNow((runtime) => {
      this.#runtime = runtime
      const running = program(runtime, (line) => this.#wrote(runtime, line))
      this.#receive = (line) => running.receive(line)
    })
  }

  write(line: string): void {
    // Deliver the line through the node's simulated event loop, so that a paused or crashed node does not handle it.
    this.#runtime!.soon(() => this.#receive(line))
  }

  async kill(): Promise<void> {
    this.#process.crash()
  }

  async stop(): Promise<void> {
    this.#process.crash()
  }

  pause(): void {
    this.#process.pause()
  }

  resume(): void {
    this.#process.resume()
  }

  #wrote(runtime: Runtime, line: string): void {
    if (runtime === this.#runtime) this.#hears.line(line)
  }
}
