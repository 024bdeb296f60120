import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { setLimits, setPaused } from './change-control.ts'
import type { Kind } from './control-target.ts'
import { listKeys } from './list-keys.ts'

const descriptions = {
  queue: {
    pause: 'stop workers from claiming jobs; running jobs continue',
    resume: 'let workers claim jobs again',
  },
  saga: {
    pause: 'stop runs from starting or resuming; messages are still accepted',
    resume: 'let runs start and resume again',
  },
} as const

function rate(text: string): number {
  const value = Number(text)
  if (Number.isFinite(value) && value > 0) return value
  throw new InvalidArgumentError('Use a number above 0, such as 50 or 0.5.')
}

/** By default, the last of several values would win, and the other keys would silently stay as they are. */
function oneKey(key: string, previous: string | undefined): string {
  if (previous === undefined) return key
  throw new InvalidArgumentError('Pass --key once, and run the command for each key.')
}

/** Adds `pause`, `resume`, `limit` and `keys` to `dure queue` or `dure saga`. */
export function addControlCommands(parent: Command, context: CommandContext, kind: Kind): void {
  for (const action of ['pause', 'resume'] as const)
    parent
      .command(`${action} <${kind}>`)
      .description(descriptions[kind][action])
      .option('--key <key>', `${action} only this key, such as a tenant`, oneKey)
      .action((name, _own, command) => setPaused(context, { kind, name }, action, command.optsWithGlobals()))
  parent
    .command(`limit <${kind}>`)
    .description('give one key its own limits, which replace perKey, or remove them')
    .requiredOption('--key <key>', 'the key, such as a tenant', oneKey)
    .option('--concurrency <count>', 'maximum number that run at a time', wholeNumber(1, 1_000))
    .option('--per-second <rate>', 'maximum number that start per second', rate)
    .addOption(new Option('--remove', 'let perKey apply again').conflicts(['concurrency', 'perSecond']))
    .action((name, _own, command) => setLimits(context, { kind, name }, command.optsWithGlobals()))
  parent
    .command(`keys <${kind}>`)
    .description('list the keys that are paused or have their own limits, with their backlogs')
    .addOption(
      new Option('--key <key>', 'show only this key, even if it has neither')
        .argParser(oneKey)
        .conflicts('after'),
    )
    .option('--after <cursor>', 'continue a list')
    .option('--limit <keys>', 'maximum number of keys', wholeNumber(1, 100_000), 100)
    .action((name, _own, command) => listKeys(context, { kind, name }, command.optsWithGlobals()))
}
