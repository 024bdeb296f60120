/** Copies an object without its `undefined` properties, such as the filters that a request or a command has omitted. */
export const withoutUndefined = <const Given extends object>(given: Given): Given =>
  Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Given
