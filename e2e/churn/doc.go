// Package churn makes random membership changes while nodes are killed. It needs the build tag churn.
package churn
