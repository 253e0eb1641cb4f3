// Package propertytest has samples for the tests of the packages that encode properties.
package propertytest
