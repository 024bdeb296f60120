import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { warningKinds } from '../alerts/warning-kinds.ts'

const here = import.meta.dirname
const monitoring = join(here, '../../../monitoring')

test('the alerts and the board ask for metrics that nodes or clients export', () => {
  const sources = readdirSync(here)
    .concat(readdirSync(join(here, '../../metrics')).map((name) => `../../metrics/${name}`))
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
    .concat('../traces/trace-metrics.ts', '../../app/client-metrics.ts', '../alerts/warning-monitor.ts')
    .map((name) => readFileSync(join(here, name), 'utf8'))
    .join('\n')
  const asked = readdirSync(monitoring).flatMap(
    (name) => readFileSync(join(monitoring, name), 'utf8').match(/\bdure_[a-z_]+/g) ?? [],
  )
  expect(asked.length).toBeGreaterThan(20)
  expect(asked.filter((name) => !sources.includes(`'${name}'`))).toEqual([])
})

test('queries take the maximum of the gauges that every process reports', () => {
  const text = readdirSync(monitoring)
    .map((name) => readFileSync(join(monitoring, name), 'utf8'))
    .join('\n')
  const uses = [
    ...text.matchAll(
      /(max(?: by \([^)]*\) )?\()?dure_(?:queue|saga|group|outbox|two_phase|lock_longest)\w*/g,
    ),
  ]
  expect(uses.length).toBeGreaterThan(10)
  expect(uses.filter(([, maximum]) => maximum === undefined).map(([use]) => use)).toEqual([])
})

test('each kind of warning has its alert and its row in the manual', () => {
  const rules = readFileSync(join(monitoring, 'prometheus-rules.yml'), 'utf8')
  const found = [...rules.matchAll(/alert: (\w+)\s+expr: .*dure_warning\{kind="([\w-]+)"\}/g)]
  expect(found.map(([, alert, kind]) => [kind, alert])).toEqual(
    Object.entries(warningKinds).map(([kind, { alert }]) => [kind, alert]),
  )
  const manual = readFileSync(join(monitoring, '../docs/operating/monitoring.md'), 'utf8')
  expect(Object.keys(warningKinds).filter((kind) => !manual.includes(`| \`${kind}\` |`))).toEqual([])
})
