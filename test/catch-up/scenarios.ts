import { ConsumerScenario } from './consumer-scenario.ts'
import type { Size } from './limits.ts'
import { LINK_EVENTS, LinkScenario } from './link-scenario.ts'
import { ARRIVALS, KEYSPACES, type Kind, ReplicaScenario } from './replica-scenario.ts'
import { SlowWorld } from './slow-world.ts'

interface Scenario {
  /** What the seed has drawn. */
  readonly plan: object
  play(): Promise<void>
}

const scenarios = new Map<string, (world: SlowWorld) => Scenario>()
for (const kind of Object.keys(KEYSPACES) as Kind[])
  for (const arrival of ARRIVALS)
    scenarios.set(`replica, ${kind}, ${arrival}`, (world) => new ReplicaScenario(world, kind, arrival))
for (const event of LINK_EVENTS) scenarios.set(`link, ${event}`, (world) => new LinkScenario(world, event))
scenarios.set('consumer, outage', (world) => new ConsumerScenario(world))

export const scenarioNames: readonly string[] = [...scenarios.keys()]

export interface Outcome {
  readonly plan: object
  /** The rules that were broken, each with what was observed. */
  readonly findings: readonly string[]
}

export async function runScenario(name: string, seed: number, size: Size): Promise<Outcome> {
  const world = new SlowWorld(seed, size, name)
  const scenario = scenarios.get(name)!(world)
  return { plan: scenario.plan, findings: await world.play(() => scenario.play()) }
}
