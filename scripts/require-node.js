// Ends the process on an older Node. A module that imports this must still link there, so it cannot use newer syntax or names.
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(
    `Dure needs Node 26 or later, but this is Node ${process.versions.node}: install a newer Node.\n`,
  )
  process.exit(1)
}
