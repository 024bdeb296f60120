/** Whether the data of a release contains the application of `office.ts`. */
export const hasOffice = (commit: string): boolean => commit !== 'df238f8'

/** Whether the data of a release contains the application of `studio.ts`, and linked clusters. */
export const hasStudio = (commit: string): boolean => hasOffice(commit) && commit !== '3f3a729'

/** Whether the data of a release contains the application of `depot.ts`. */
export const hasDepot = (commit: string): boolean => hasStudio(commit) && commit !== 'd0fd73ef'

/** Whether the data of a release contains the application of `hotel.ts`, and the stores of `tenants.ts`. */
export const hasHotel = (commit: string): boolean => hasDepot(commit) && commit !== 'e9567fdc'

/** Whether the data of a release contains the application of `theatre.ts`, and kept copies of its stores. */
export const hasTheatre = (commit: string): boolean => hasHotel(commit) && commit !== 'a41d3011'

/** Whether the data of a release contains the application of `clinic.ts`, an etcd store, and a dump with open offers. */
export const hasClinic = (commit: string): boolean => hasTheatre(commit) && commit !== '72005c79'
