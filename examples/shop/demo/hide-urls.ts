/** The arguments and the environment of a child process. */
export interface Invocation {
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

/** Every user of a machine can see a process's arguments. So each database URL becomes `env:NAME`, as `dure` accepts it. */
export function hideUrls(given: readonly string[]): Invocation {
  const env = { ...process.env }
  const args = given.map((argument, at) =>
    argument.replace(/postgres(ql)?:\/\/.*/, (url) => {
      env[`SHOP_URL_${at}`] = url
      return `env:SHOP_URL_${at}`
    }),
  )
  return { args, env }
}
