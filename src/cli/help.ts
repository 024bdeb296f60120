import { type Command, Help, type HelpConfiguration } from 'commander'
import type { Style } from '../terminal/style.ts'
import { pathOf, storeFlags, storeFlagsUsedBy } from './store-flags.ts'

/**
 * Maps a global option to a pattern of the commands that use it. Every command accepts the option, but only the help of
 * a matching command lists it.
 */
const readBy: Readonly<Record<string, RegExp>> = {
  keyspace: /^(put|get|delete|list|watch|import|up|link (?!list).+)$/,
  consistency: /^(get|list|query)$/,
}

export const helpConfiguration: HelpConfiguration = {
  showGlobalOptions: true,
  // Omit `[options]`: nearly every command has options, and the marker would widen the column by ten characters.
  subcommandTerm: (command) => new Help().subcommandTerm(command).replace(' [options]', ''),
  visibleGlobalOptions(command: Command) {
    const used = storeFlagsUsedBy(command)
    // The help of a command that only groups subcommands lists no global options. Each subcommand lists its own.
    if (used === undefined) return []
    // A node lists its own `--directory` and `--certificates`, and accepts no other global option.
    if (pathOf(command) === 'node') return []
    const hidden = ['version', ...storeFlags.filter((flag) => !used.includes(flag))]
    const all = Object.assign(new Help(), { showGlobalOptions: true }).visibleGlobalOptions(command)
    return all.filter(
      (option) => !hidden.includes(option.name()) && (readBy[option.name()]?.test(pathOf(command)) ?? true),
    )
  },
  optionDescription: (option) => new Help().optionDescription(option).replace(' (default: [])', ''),
}

/** Emphasizes the headings of a help text, including those of the sections that commands add themselves. */
export const styleHeadings = (help: string, style: Style): string =>
  help.replace(/^(Usage:|[A-Z].*:$)/gm, (heading) => style('strong', heading))
