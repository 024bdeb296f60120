/** The tests on a real MariaDB run with `DURE_MARIADB=1`, which `.ci/run` sets. */
export function requireMariadb(): boolean {
  if (process.env.DURE_MARIADB !== undefined) return true
  console.log('left out: the tests on MariaDB; DURE_MARIADB=1 npm test -- test/engines/mariadb runs them')
  return false
}
