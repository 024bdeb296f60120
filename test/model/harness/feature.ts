import type * as fc from 'fast-check'
import type { Process, World } from './world.ts'

/** A block under test: what to draw, and the application that uses the block and checks its guarantees. */
export interface Feature<Setup = unknown, Operation = unknown> {
  readonly setup: fc.Arbitrary<Setup>
  readonly operation: fc.Arbitrary<Operation>
  /**
   * The options that are drawn last, by the end of the path of the objects that get them, such as `jobs.work`. A path
   * consists of the names of the feature and its fields, and of the kinds of operations.
   */
  readonly recent?: Readonly<Record<string, fc.Arbitrary<object>>>
  /** Whether most of its scenarios leave out all retry and timeout options, and some have outages of the handlers' service. */
  readonly prefersDefaults?: boolean
  /** Makes its processes poll less often, which days of activity need. */
  readonly hasRarePolls?: true
  /** Whether its guarantees cover an outage of the store. */
  readonly checksOutages?: true
  /** The rows, as `part/part = value`, that outlast retention. Their number must not grow with use. */
  readonly permanentRows: RegExp
  create(world: World, setup: Setup): Application<Operation>
}

/** The methods are listed in the order in which a scenario calls them. */
export interface Application<Operation = unknown> {
  /** Shortens the waits of a scenario, for an application that is never idle. */
  readonly waitMsMax?: number
  /** Starts the workers of a process, also after a crash or a deploy. */
  start(process: Process): Promise<void>
  apply(operation: Operation): Promise<unknown>
  /** Called after each operation, and while time passes. */
  observe?(hasStoreChanged: boolean): Promise<void>
  /** Called when a worker has closed with `whenIdle`. Returns the work that was due at `sinceMs`, and that it has left. */
  dueWork?(sinceMs: number): Promise<readonly string[]>
  /** Does what work still needs from an operator, and returns the unfinished work. Repeated until there is none. */
  finish(): Promise<readonly string[]>
  check(): Promise<void>
  /** Deletes what Dure keeps until the user deletes it. */
  cleanUp(): Promise<void>
}
