import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface ModelMutant {
  readonly file: string
  readonly title: string
  /** The beginning of the name of the guarantee that it breaks. */
  readonly violates: string
  /** A seed that was seen to detect it. */
  readonly seed: number
  readonly patch: string
}

export function readModelMutant(file: string): ModelMutant {
  const text = readFileSync(join(import.meta.dirname, file), 'utf8')
  const match = /^title: (.*)\nviolates: (.*)\nseed: (\d+)\n\n([\s\S]*)/.exec(text)
  if (match === null) throw new Error(`${file} must begin with the lines title, violates and seed`)
  return { file, title: match[1]!, violates: match[2]!, seed: Number(match[3]), patch: match[4]! }
}
