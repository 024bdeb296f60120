import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { exitCodeOf, exitCodes } from '../../../src/cli/exit-code.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { openApiDocument } from '../../../src/server/http/openapi/document.ts'
import { usage } from '../../../src/server/process/node-arguments.ts'
import { NameReader } from '../../support/project/read-names.ts'
import { releases } from '../../support/releases/release.ts'
import { readAlerts } from './read-alerts.ts'
import { readCommandLine, readNodeOptions, takesTheSame } from './read-command-line.ts'
import { readExitCodes } from './read-exit-codes.ts'
import { readRoutes } from './read-routes.ts'

const root = join(import.meta.dirname, '../../..')

const gone = (before: readonly string[], today: readonly string[]): string[] => {
  const present = new Set(today)
  return before.filter((line) => !present.has(line))
}

/** Human-readable descriptions of a list's entries, whose wording may change. */
const isSentence = (name: string): boolean => /\.(about|description) '/.test(name)

/** Fields of the internal classes `Monitor` and `StoreHome`, which constructors name, but no program could create or obtain. */
const INTERNAL = /^((Blobs\(1\)|Cache\(1\)\.context)\.monitor|Stores\(1\)\.members\.access\.home)\./

const lostNames = (before: readonly string[], today: readonly string[]): string[] =>
  gone(before, today).filter((name) => !isSentence(name) && !INTERNAL.test(name))

test.for(['Stores.each', 'Stores.rebalance(1).signal', 'Stores(1).members.store'])(
  'the removal of %s would be detected',
  (name) => {
    expect(lostNames([name, 'Stores(1).members.access.home.host'], [])).toEqual([name])
  },
)

const routesToday = readRoutes(openApiDocument('0.0.0'))
let names: NameReader
let commandLine: readonly string[]
beforeAll(async () => {
  names = new NameReader(root, join(import.meta.dirname, 'tsconfig.json'))
  commandLine = [...(await readCommandLine(runInProcess)), ...readNodeOptions(usage)]
})
afterAll(() => names[Symbol.dispose]())

describe.for(releases)('release %s', (commit) => {
  /** Written by `write-surface.ts` and never edited. Everything that it lists must keep working. */
  const released = (name: string): string[] =>
    readFileSync(join(import.meta.dirname, `testdata/${commit}/${name}.txt`), 'utf8')
      .split('\n')
      .filter((line) => line !== '')

  // This makes thousands of sequential compiler queries, which is slow on a busy machine.
  test('every name that it exported is there, with its methods, options and choices', {
    timeout: 600_000,
  }, () => {
    const before = released('names')
    const exported = new Set(before.flatMap((name) => /^dure[\w/]*: (.+)$/.exec(name)?.[1] ?? []))
    const today = names.read(exported, before)
    expect(lostNames(before, today)).toEqual([])
  })

  test('every command is there, with its options and their choices, and needs no more arguments', () => {
    const lost = gone(released('command-line'), commandLine).filter((line) => {
      const command = line.replace(/ [<[].*/, '')
      const now = commandLine.find(
        (other) =>
          other === command || (/^ [<[]/.test(other.slice(command.length)) && other.startsWith(command)),
      )
      return now === undefined || !takesTheSame(line, now)
    })
    expect(lost).toEqual([])
  })

  test('every route still exists, with its parameters and responses, and requires no new input', () => {
    const before = released('routes')
    const isNeed = (line: string) => line.includes(' needs ')
    expect(gone(before, routesToday).filter((line) => !isNeed(line))).toEqual([])
    const routes = new Set(before)
    const needed = gone(routesToday, before).filter(
      (line) => isNeed(line) && routes.has(line.split(' needs ')[0]!),
    )
    expect(needed).toEqual([])
  })

  test('every alert still exists, with the labels by which it can be routed', () => {
    expect(gone(released('alerts'), readAlerts(root))).toEqual([])
  })

  test('commands end with the same exit codes', () => {
    const today = readExitCodes(exitCodes, released('names'), (code) =>
      exitCodeOf(new DureError(code, 'asked')),
    )
    expect(gone(released('exit-codes'), today)).toEqual([])
  })
})
