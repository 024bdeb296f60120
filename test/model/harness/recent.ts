import * as fc from 'fast-check'
import { HOUR_MS, record, sometimes } from './draw.ts'
import type { Feature } from './feature.ts'
import { type Outage, type Scenario, type ServiceOutage, scenarios } from './scenario.ts'

/** They are longer than a lease. The second is also longer than the grace period of a handler. */
const outage = record<Outage>({
  kind: fc.constant('outage'),
  worker: sometimes(fc.nat(2), 3),
  durationMs: fc.constantFrom(12_000, 12_000, 40_000, 120_000),
})

const serviceOutage = record<ServiceOutage>({
  kind: fc.constant('service outage'),
  durationMs: fc.constantFrom(20_000, 20_000, 180_000, 2 * HOUR_MS),
})

const RETRY_OPTIONS = ['attempts', 'retryForMs', 'crashes', 'backoffMs', 'timeoutMs', 'handlerTimeoutMs']

type Fields = Readonly<Record<string, unknown>>

/** Draws disturbances, each with its position among the operations. */
const insertions = <Inserted>(arbitrary: fc.Arbitrary<Inserted>, maxLength: number, isAllowed: boolean) =>
  isAllowed
    ? sometimes(fc.array(fc.tuple(fc.nat(39), arbitrary), { minLength: 1, maxLength }), 2)
    : fc.constant(undefined)

/**
 * Adds to a scenario the `recent` options of its features and outages, and removes the retry options from two of three
 * scenarios. All that is drawn last, so it does not change the rest of a seed's scenario.
 */
export function recentScenarios(features: Readonly<Record<string, Feature>>): fc.Arbitrary<Scenario> {
  const all = Object.values(features)
  const options = record<object>(Object.assign({}, ...all.map(({ recent }) => recent)))
  const prefersDefaults = all.every((each) => each.prefersDefaults)
  const checksOutages = all.every((each) => each.checksOutages)
  return fc
    .tuple(
      scenarios(features),
      sometimes(options, 2),
      insertions(outage, 4, checksOutages),
      fc.constantFrom(prefersDefaults, prefersDefaults, false),
      insertions(serviceOutage, 2, prefersDefaults),
    )
    .map(([scenario, added = {}, outages = [], usesDefaults, serviceOutages = []]) => {
      const change = (fields: Fields, path: string): Fields => {
        const own = Object.entries(added).filter(([end]) => path.endsWith(end))
        const entries = Object.entries(Object.assign({}, fields, ...own.map(([, options]) => options)))
        return Object.fromEntries(entries.filter(([name]) => !(usesDefaults && RETRY_OPTIONS.includes(name))))
      }
      const setups = Object.entries(scenario.setups).map(([name, setup]) => [name, copy(setup, name, change)])
      const operations = scenario.operations.map((each): Scenario['operations'][number] =>
        'kind' in each ? each : [each[0], copy(each[1], each[0], change)],
      )
      for (const [at, each] of [...outages, ...serviceOutages])
        operations.splice(1 + (at % Math.max(1, operations.length)), 0, each)
      return { ...scenario, setups: Object.fromEntries(setups), operations }
    })
}

/** Copies a drawn value, and changes each object in it. */
function copy(value: unknown, parent: string, change: (fields: Fields, path: string) => Fields): unknown {
  if (Array.isArray(value)) return value.map((item) => copy(item, parent, change))
  if (typeof value !== 'object' || value === null || '~standard' in value) return value
  const path = 'kind' in value ? `${parent}.${value.kind}` : parent
  const fields = Object.entries(value).map(([name, field]) => [name, copy(field, `${path}.${name}`, change)])
  return change(Object.fromEntries(fields), path)
}
