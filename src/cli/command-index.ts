/** A command's entry in the top-level help. */
export interface CommandSummary {
  readonly name: string
  /** The name and the arguments, such as `put <key> <value>`. */
  readonly term: string
  readonly summary: string
}

/** For each command module that `commands.ts` lists, in the same order, the commands that it defines. */
export type CommandIndex = readonly (readonly CommandSummary[])[]

/**
 * The precomputed list of commands, which lets the CLI load only the command that it runs. The build of the published
 * package generates it. When run from source it is undefined, and every command is loaded.
 */
export const commandIndex: CommandIndex | undefined = undefined
