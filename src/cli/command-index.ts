/** A command's entry in the top-level help. */
export interface CommandSummary {
  readonly name: string
  /** The name and the arguments, such as `put <key> <value>`. */
  readonly term: string
  readonly summary: string
}

/** The commands that each module of `commands.ts` defines, in the order of that file. */
export type CommandIndex = readonly (readonly CommandSummary[])[]

/** Set only in the package, whose build generates it. From source, every command is loaded. */
export const commandIndex: CommandIndex | undefined = undefined
