/**
 * The version in package.json; a test compares the two. Reading the file instead would crash a
 * bundle on import, before the addon loader can explain that hotpair must stay external.
 */
export const packageVersion = '0.6.0'
