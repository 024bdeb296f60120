import * as fc from 'fast-check'
import { record, sometimes } from './draw.ts'
import type { Feature } from './feature.ts'
import { type Outage, type Scenario, scenarios } from './scenario.ts'

/** They are longer than a lease. The second is also longer than the grace period of a handler. */
const outage = record<Outage>({
  kind: fc.constant('outage'),
  worker: sometimes(fc.nat(2), 3),
  durationMs: fc.constantFrom(12_000, 12_000, 40_000, 120_000),
})

/**
 * Adds to a scenario the `recent` options of its features, and outages of the store.
 * They are drawn last, so they do not change the rest of a seed's scenario.
 */
export function recentScenarios(features: Readonly<Record<string, Feature>>): fc.Arbitrary<Scenario> {
  const all = Object.values(features)
  const options = record<object>(Object.assign({}, ...all.map(({ recent }) => recent)))
  const outages = all.every(({ checksOutages }) => checksOutages)
    ? sometimes(fc.array(fc.tuple(fc.nat(39), outage), { minLength: 1, maxLength: 4 }), 2)
    : fc.constant(undefined)
  return fc
    .tuple(scenarios(features), sometimes(options, 2), outages)
    .map(([scenario, added = {}, outages = []]) => {
      const setups = Object.entries(scenario.setups).map(([name, setup]) => [
        name,
        extend(setup, name, added),
      ])
      const operations = scenario.operations.map((each): Scenario['operations'][number] =>
        'kind' in each ? each : [each[0], extend(each[1], each[0], added)],
      )
      for (const [at, each] of outages) operations.splice(1 + (at % Math.max(1, operations.length)), 0, each)
      return { ...scenario, setups: Object.fromEntries(setups), operations }
    })
}

/** Copies a drawn value, and adds options to the objects in it whose paths end with their names. */
function extend(value: unknown, parent: string, added: object): unknown {
  if (Array.isArray(value)) return value.map((item) => extend(item, parent, added))
  if (typeof value !== 'object' || value === null || '~standard' in value) return value
  const path = 'kind' in value ? `${parent}.${value.kind}` : parent
  const fields = Object.entries(value).map(([name, field]) => [name, extend(field, `${path}.${name}`, added)])
  const own = Object.entries(added).filter(([end]) => path.endsWith(end))
  return Object.assign(Object.fromEntries(fields), ...own.map(([, options]) => options))
}
