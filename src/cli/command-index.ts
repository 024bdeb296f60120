/** A command's entry in the top-level help. */
export interface CommandSummary {
  readonly name: string
  /** The name and the arguments, such as `put <key> <value>`. */
  readonly term: string
  readonly summary: string
}

/** The commands that each command module defines, in the order in which `commands.ts` lists the modules. */
export type CommandIndex = readonly (readonly CommandSummary[])[]

/**
 * The precomputed list of commands, which lets the CLI load only the command that it runs. The build of the published
 * package generates it. When run from source it is undefined, and every command is loaded.
 */
export const commandIndex: CommandIndex | undefined = undefined
