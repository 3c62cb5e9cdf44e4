// Package deploy tests the packages, the image, the deployment guide, discovery, the Helm chart's
// output and the alerts. It needs the build tag deploy.
package deploy
