import { InvalidArgumentError } from 'commander'
import { described } from '../../foundation/text/described.ts'
import { fromEnvironment } from '../../foundation/text/from-environment.ts'
import type { CommandContext } from '../command-context.ts'

/** Commander parser for an integer in a range. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN
    if (value >= min && value <= max) return value
    throw new InvalidArgumentError(`Use a whole number from ${min} to ${max}.`)
  }
}

/** Commander parser for the number of one of the stores of `openStores`. Only the servers know how many there are. */
export function storeNumber(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Use the number of a store, as dure stores status lists it.')
}

/** Commander parser for a range such as `1-8`, or a single number. */
export function fromTo(max: number): (text: string) => { readonly least: number; readonly most: number } {
  return (text) => {
    const [, from, to = from] = /^(\d{1,3})(?:-(\d{1,3}))?$/.exec(text) ?? []
    const [least, most] = [Number(from), Number(to)]
    if (least >= 1 && most >= least && most <= max) return { least, most }
    throw new InvalidArgumentError(`Use two numbers from 1 to ${max}, for example 1-8.`)
  }
}

/** Commander parser for a comma-separated list of `host:port`. */
export function addressList(text: string): string[] {
  const addresses = text.split(',').map((address) => address.trim())
  for (const address of addresses) {
    const port = Number(/^(?:\[[0-9a-fA-F:]+\]|[^:@[\]\s]+):(\d{1,5})$/.exec(address)?.[1])
    // If the list contains credentials, show the whole list in the error instead of one address. Splitting at commas
    // may have cut a password in two, and redaction would not recognize the pieces.
    const shown = text.includes('@') ? text : address
    if (address.includes('://')) {
      throw new InvalidArgumentError(
        `${described(shown)} is a URL. Use the host and the port for peers and clients, for example 127.0.0.1:7001.`,
      )
    }
    if (!(port >= 1 && port <= 65_535)) {
      throw new InvalidArgumentError(
        `${described(shown)} is not an address. Use host:port, for example 127.0.0.1:7001.`,
      )
    }
  }
  return addresses
}

/** Parses a URL that may hold a secret, and so can also be given as `env:NAME`. */
export const secretUrl =
  (context: CommandContext) =>
  (text: string): string =>
    fromEnvironment(text, context.shell.env)
