import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface CatchUpMutant {
  readonly file: string
  /** A name from `test/catch-up/scenarios.ts`. */
  readonly scenario: string
  /** The oracle and rule that must detect the bug. */
  readonly violates: string
  readonly patch: string
}

export function readCatchUpMutant(file: string): CatchUpMutant {
  const text = readFileSync(join(import.meta.dirname, file), 'utf8')
  const header = /^title: .+\nscenario: (.+)\nviolates: (.+)\n\n/.exec(text)
  if (header === null) throw new Error(`${file} must begin with the lines title, scenario and violates`)
  return { file, scenario: header[1]!, violates: header[2]!, patch: text.slice(header[0].length) }
}
