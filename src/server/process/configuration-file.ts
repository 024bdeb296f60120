import { readFileSync } from 'node:fs'
import { TextDecoder } from 'node:util'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { suggest } from '../../foundation/text/suggest.ts'

/**
 * Prepends the options from the `--config` file to a node's arguments, so that the command line takes precedence.
 *
 * ```ts
 * // node.json: { "nodeId": 1, "clusterId": "shop", "members": { "1": "10.0.0.1:7001" }, … }
 * withConfiguration(['--config', 'node.json', '--log-level', 'warn'], names) // ['--node-id', '1', …, '--log-level', 'warn']
 * ```
 *
 * Errors: `invalid`, naming the file and what is wrong in it.
 */
export function withConfiguration(args: readonly string[], names: readonly string[]): readonly string[] {
  const at = args.findIndex((argument) => argument === '--config' || argument.startsWith('--config='))
  if (at === -1) return args
  const isOneWord = args[at] !== '--config'
  const path = isOneWord ? args[at]!.slice('--config='.length) : args[at + 1]
  if (path === undefined || path === '')
    refuse('--config names no file', 'write --config /etc/dure/node.json')
  const others = args.toSpliced(at, isOneWord ? 1 : 2)
  return [...flagsOf(readObject(path), names, path), ...others]
}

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

function flagsOf(
  values: Readonly<Record<string, unknown>>,
  names: readonly string[],
  path: string,
): readonly string[] {
  return Object.entries(values).flatMap(([given, value]) => {
    const name = given.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
    if (!names.includes(name)) {
      const meant = suggest(name, names, { isStrict: true })
      const advice = meant === undefined ? `the options are ${names.join(', ')}` : `did you mean "${meant}"?`
      refuse(`there is no "${given}" in a configuration (${path})`, advice)
    }
    if (value === true) return [`--${name}`]
    if (value === false) return []
    return [`--${name}`, textOf(given, value, path)]
  })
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
