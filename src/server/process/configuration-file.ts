import { readFileSync } from 'node:fs'
import { TextDecoder } from 'node:util'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { suggest } from '../../foundation/text/suggest.ts'

/**
 * Reads a node's `--config` file, and returns its options as the command line would give them. `names` are the known
 * options in camel case. The file may also spell them like flags.
 *
 * ```ts
 * // node.json: { "nodeId": 1, "members": { "1": "10.0.0.1:7001" }, "allow-faults": true }
 * readConfiguration('node.json', names) // { nodeId: '1', members: '1=10.0.0.1:7001', allowFaults: true }
 * ```
 *
 * Errors: `invalid`, naming the file and what is wrong in it.
 */
export function readConfiguration(path: string, names: readonly string[]): Record<string, string | true> {
  const options: Record<string, string | true> = {}
  for (const [given, value] of Object.entries(readObject(path))) {
    const name = names.find((known) => kebabCase(known) === kebabCase(given))
    if (name === undefined) {
      const meant = suggest(given, names)
      const advice = meant === undefined ? `the options are ${names.join(', ')}` : `did you mean "${meant}"?`
      refuse(`there is no "${given}" in a configuration (${path})`, advice)
    }
    if (value !== false) options[name] = value === true || textOf(given, value, path)
  }
  return options
}

export const kebabCase = (name: string): string =>
  name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)

function readObject(path: string): Readonly<Record<string, unknown>> {
  let bytes: Uint8Array
  try {
    bytes = readFileSync(path)
  } catch (cause) {
    return refuse(`cannot read the configuration file: ${(cause as Error).message}`, 'give its path')
  }
  // Detect UTF-16 by its byte order mark, because editors on Windows may save JSON that way.
  const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8'
  let found: unknown
  try {
    found = JSON.parse(new TextDecoder(encoding, { fatal: true }).decode(bytes))
  } catch (cause) {
    const problem = (cause as Error).message.replaceAll(/\s+/g, ' ')
    return refuse(`the configuration file ${path} is not JSON: ${problem}`, 'save it as JSON in UTF-8')
  }
  if (typeof found === 'object' && found !== null && !Array.isArray(found))
    return found as Record<string, unknown>
  return refuse(
    `the configuration file ${path} holds ${described(found)}`,
    'write an object: { "nodeId": 1, … }',
  )
}

function textOf(name: string, value: unknown, path: string): string {
  if (typeof value === 'string' || typeof value === 'number') return String(value)
  if (Array.isArray(value)) return value.join(',')
  if (typeof value === 'object' && value !== null) {
    return Object.entries(value)
      .map(([node, address]) => `${node}=${address}`)
      .join(',')
  }
  return refuse(
    `"${name}" is ${described(value)} in ${path}`,
    'give a string, a number, an array, true or false',
  )
}

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}
